//! Key compatibility with OpenSSL, in both directions.

use crypto::signature::algorithm::{as_pem, public, secret};
use secrecy::ExposeSecret;

use super::*;
use crate::support::certificates::openssl;

#[test]
fn keys_round_trip_with_openssl() {
    let dir = tempfile::tempdir().unwrap();
    let made = [
        ("genpkey -algorithm ed25519 -out key", Algorithm::Ed25519),
        ("genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out key", Algorithm::EcdsaP256),
        ("ecparam -name prime256v1 -genkey -out key", Algorithm::EcdsaP256),
        ("genpkey -algorithm EC -pkeyopt ec_paramgen_curve:SM2 -out key", Algorithm::Sm2),
    ];
    for (arguments, name) in made {
        openssl(dir.path(), arguments);
        let theirs = public(&openssl(dir.path(), "pkey -in key -pubout")).unwrap();
        let ours = secret(&std::fs::read_to_string(dir.path().join("key")).unwrap().into()).unwrap();
        assert_eq!((ours.algorithm(), ours.public().write()), (name, theirs.write()), "{arguments}");
        assert!(theirs.verify(b"text", &ours.sign(b"text").unwrap()));
    }
    for name in Algorithm::ALL {
        let (short, ours) = algorithm::generate(name).unwrap();
        std::fs::write(dir.path().join("key"), as_pem(&short).unwrap().expose_secret()).unwrap();
        assert_eq!(public(&openssl(dir.path(), "pkey -in key -pubout")).unwrap().write(), ours.write(), "{name:?}");
    }
    openssl(dir.path(), "genpkey -algorithm ed25519 -aes256 -pass pass:secret -out locked");
    openssl(dir.path(), "genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-384 -out other");
    for (file, expected) in [("locked", "password"), ("other", "unsupported type")] {
        let fault = secret(&std::fs::read_to_string(dir.path().join(file)).unwrap().into()).map(|_| ()).unwrap_err();
        assert!(fault.message.contains(expected) && fault.hint.is_some(), "{fault}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn uploaded_private_key_is_rejected_and_not_stored() {
    let side = side(Algorithm::Ed25519, PARTNER).await;
    let (short, _) = algorithm::generate(Algorithm::Ed25519).unwrap();
    for text in [short.expose_secret().to_owned(), as_pem(&short).unwrap().expose_secret().to_owned()] {
        let (status, response) = side.post("/v1/keys", json!({ "public_key": text }), &text[..20]).await;
        assert!(status == 422 && response["detail"].as_str().unwrap().contains("secret key"), "{response}");
        assert!(response["zh"]["detail"].as_str().unwrap().contains("私钥"), "{response}");
    }
    assert_eq!(side.get("/v1/keys").await["keys"].as_array().unwrap().len(), 1);
    side.running.stop().await;
}

/// Institutions get their keys in a PKCS#12 file, and OpenSSL prints extra text when it extracts them.
#[test]
fn key_is_parsed_from_surrounding_openssl_output() {
    let dir = tempfile::tempdir().unwrap();
    let run = |arguments: &str| openssl(dir.path(), arguments);
    for curve in ["prime256v1", "SM2"] {
        run(&format!("ecparam -name {curve} -genkey -out key"));
        run("req -x509 -key key -subj /CN=bank -out certificate");
        run("pkcs12 -export -inkey key -in certificate -passout pass:x -out bag");
        let key = public(&run("pkey -in key -pubout")).unwrap().write();
        for arguments in ["pkcs12 -in bag -passin pass:x -nodes", "ec -in key", "pkey -in key -text"] {
            assert_eq!(secret(&run(arguments).into()).expect(arguments).public().write(), key);
        }
        for arguments in ["x509 -in certificate -pubkey", "ec -in key -pubout -conv_form compressed"] {
            assert_eq!(public(&run(arguments)).expect(arguments).write(), key);
        }
        assert_eq!(public(&run("pkey -in key -pubout").replace('\n', " ")).unwrap().write(), key, "pasted into one line");
        let fault = public(&run("x509 -in certificate")).map(|_| ()).unwrap_err();
        assert!(fault.hint.unwrap().contains("-pubkey"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn key_rotation_can_be_cancelled() {
    let side = side(Algorithm::Ed25519, PARTNER).await;
    let (old, new) = (side.key.public().write(), algorithm::generate(Algorithm::Ed25519).unwrap().1.write());
    let add = async |key: &str, call: &str| side.post("/v1/keys", json!({ "public_key": key }), call).await;
    add(&new, "a").await;
    assert!(add(&old, "b").await.1["valid_to"].is_string());
    assert_eq!(side.signed("DELETE", "/v1/keys/2", "", &[]).send().await.0, 204);
    assert_eq!([add(&new, "c").await.0, add(&old, "d").await.0], [409, 201]);
    assert_eq!(side.get("/v1/keys").await["keys"][0].get("valid_to"), Some(&Value::Null));
    side.running.stop().await;
}
