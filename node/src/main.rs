//! The `minikafka` command.

fn main() -> std::process::ExitCode {
    minikafka::main()
}
