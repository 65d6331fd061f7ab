//! Runs a tool by its name, without the node.
fn main() -> std::process::ExitCode {
    let mut arguments = std::env::args().skip(1);
    let name = arguments.next().unwrap_or_default();
    minikafka_tools::run(&name, arguments).unwrap_or(std::process::ExitCode::FAILURE)
}
