//! What a build without the default features does. `cargo xtask test` runs these tests in such a build.

use protocol::compress::{self, Codec};

use crate::{Client, ClientBuilder};

fn builder() -> ClientBuilder {
    Client::builder().bootstrap_servers("localhost:1")
}

fn error_of(properties: &[(&str, &str)]) -> String {
    let builder = properties.iter().try_fold(builder(), |builder, (key, value)| builder.set(key, value));
    builder.unwrap().build().and_then(|client| client.producer()).unwrap_err().to_string()
}

#[tokio::test]
async fn property_that_needs_a_missing_feature_names_it() {
    let token_file = [
        ("security.protocol", "SASL_PLAINTEXT"),
        ("sasl.mechanism", "OAUTHBEARER"),
        ("sasl.oauthbearer.token.endpoint.url", "file:/token"),
    ];
    for (properties, feature) in [
        (&[("security.protocol", "SSL")][..], "`tls`"),
        (&[("compression.type", "lz4")], "`lz4`"),
        (&[("compression.type", "zstd")], "`zstd`"),
        (&token_file, "`oauth`"),
    ] {
        let error = error_of(properties);
        assert!(error.contains(feature), "{error}");
    }
}

#[tokio::test]
async fn pattern_names_the_missing_feature() {
    let mut consumer = builder().group_id("billing").build().unwrap().consumer().unwrap();

    assert!(consumer.subscribe_pattern(".*").unwrap_err().to_string().contains("`patterns`"));
}

#[test]
fn compressed_batch_names_the_missing_feature() {
    // The header of a frame, and a compressed block of one byte.
    let lz4 = [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82, 1, 0, 0, 0, 0];
    for (codec, input) in [(Codec::Lz4, &lz4[..]), (Codec::Zstd, &[0])] {
        let error = compress::decompress(codec, input, 1024).unwrap_err().to_string();
        assert!(error.contains(&format!("feature `{}`", codec.name())), "{error}");
    }
}
