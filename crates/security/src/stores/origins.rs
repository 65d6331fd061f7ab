//! Tests with one key and its certificate, as each tool writes them. `testdata/origins/make.sh` makes the
//! files.

use text::as_saved;

use super::*;

const BOTH: Passwords<'static> = Passwords { store: Some("store-pw"), key: Some("key-pw") };

fn file(name: &str) -> Vec<u8> {
    std::fs::read(format!("{}/testdata/origins/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

fn assert_is_the_key(read: Result<KeyEntry, StoreError>, name: &str) {
    let read = read.unwrap_or_else(|error| panic!("{name}: {error}"));
    let plain = key_of_pem(&file("key.pem"), &file("certificate.pem"), None).unwrap();
    assert_eq!(read.key.secret_der(), plain.key.secret_der(), "{name}");
    assert_eq!(read.chain, [CertificateDer::from(file("certificate.der"))], "{name}");
}

#[test]
fn keystores_from_openssl_java_and_bouncy_castle_are_read() {
    let names = "openssl-3.p12 openssl-1.p12 no-mac.p12 not-encrypted.p12 java-8.p12 key-password.p12 with-secret.p12 \
                 bouncy-castle.p12 store.jceks";
    for name in names.split_whitespace() {
        assert_is_the_key(key_of_store(&file(name), BOTH), name);
        let trusted = certificates_of_store(&file(name), BOTH.store).unwrap();
        assert_eq!(*trusted[0], file("certificate.der"), "{name}");
    }
}

#[test]
fn wrong_passwords_and_truncation_are_detected_in_ber_and_jceks_stores() {
    for name in ["key-password.p12", "bouncy-castle.p12", "not-encrypted.p12", "store.jceks"] {
        assert_eq!(certificates_of_store(&file(name), Some("no")), Err(StoreError::Password), "{name}");
    }
    for name in ["key-password.p12", "store.jceks"] {
        let wrong = Passwords { key: Some("no"), ..BOTH };
        assert_eq!(key_of_store(&file(name), wrong).err(), Some(StoreError::Password), "{name}");
    }
    let store = file("bouncy-castle.p12");
    assert!((0..store.len()).all(|end| key_of_store(&store[..end], BOTH).is_err()));
    assert!(key_of_store(&[0x30, 0x80].repeat(100_000), BOTH).is_err());
}

#[test]
fn a_trust_store_needs_a_password_only_if_it_is_encrypted() {
    for name in ["no-password.p12", "not-encrypted.p12", "empty-pw.p12"] {
        assert_eq!(*certificates_of_store(&file(name), None).unwrap()[0], file("certificate.der"), "{name}");
    }
    assert_eq!(certificates_of_store(&file("only-certificate.p12"), None), Err(StoreError::NoPassword));
    assert_eq!(certificates_of_store(&file("only-certificate.p12"), BOTH.store).unwrap().len(), 1);
}

#[test]
fn private_key_loads_from_every_supported_pem_format() {
    for name in ["pkcs8-aes.pem", "pkcs8-3des.pem", "pkcs8-v2-3des.pem", "pkcs8-md5-des.pem"] {
        assert_is_the_key(key_of_pem(&file(name), &file("trusted.pem"), BOTH.key), name);
        assert_eq!(
            key_of_pem(&file(name), &file("trusted.pem"), Some("no")).err(),
            Some(StoreError::Password)
        );
    }
    let text = String::from_utf8(file("bag-attributes.pem")).unwrap();
    for end in ["\n", "\r\n", "\\n"] {
        for bytes in as_saved(&text.replace('\n', end)) {
            assert_is_the_key(key_of_pem(&bytes, &bytes, None), end);
        }
    }
}

#[test]
fn error_for_a_wrong_file_format_suggests_a_fix() {
    let as_store = |name| certificates_of_store(&file(name), BOTH.store).unwrap_err().to_string();
    let as_pem = |name| certificates_of_pem(&file(name)).unwrap_err().to_string();
    let as_key = |name| key_of_pem(&file(name), &file("certificate.pem"), BOTH.key).unwrap_err().to_string();
    for (error, remedy) in [
        (as_store("bag-attributes.pem"), "PEM format"),
        (as_store("certificate.der"), "openssl x509 -inform der"),
        (as_store("rc4.p12"), "AES"),
        (as_pem("certificate.der"), "openssl x509 -inform der"),
        (as_pem("openssl-3.p12"), "PKCS12 format"),
        (as_pem("pkcs7.pem"), "openssl pkcs7"),
        (as_key("store.jceks"), "PKCS12 format"),
        (as_key("sec1-encrypted.pem"), "openssl pkcs8 -topk8"),
    ] {
        assert!(error.contains(remedy), "{error}");
    }
}
