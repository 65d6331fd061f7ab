//! The example of each release, which must compile and pass with today's kit. As crates, they would each need a link.

macro_rules! example {
    ($name:ident, $directory:literal) => {
        #[path = $directory]
        #[allow(unreachable_pub, reason = "the application was a library")]
        mod $name {
            #[path = "src/lib.rs"]
            mod billing;
            #[path = "tests/billing.rs"]
            mod tests;
        }
    };
}

example!(at_d7f57077, "../../../../tests/testdata/releases/examples/d7f57077/rust");
example!(at_4f5e2ac2, "../../../../tests/testdata/releases/examples/4f5e2ac2/rust");
example!(at_b854f4f2, "../../../../tests/testdata/releases/examples/b854f4f2/rust");
