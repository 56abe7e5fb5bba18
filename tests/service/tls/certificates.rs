//! Issues certificates for a server of the lab. The `tls` benchmark uses this file too.

use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;

use flashlock_lab::Node;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

/// Writes server and client certificates, their CA and an unrelated CA to the server's directory.
pub fn write_certificates(node: &Node) {
    let authority = |name: &str| {
        let mut settings = CertificateParams::default();
        settings.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        settings.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().expect("a key");
        let ca = settings.self_signed(&key).expect("a certificate");
        write(&node.dir, &format!("{name}.pem"), &ca.pem());
        Issuer::new(settings, key)
    };
    let (ca, _other) = (authority("ca"), authority("other"));
    for (file, name) in [
        ("server", node.ip.to_string()),
        ("client", "flashlock".to_string()),
    ] {
        let mut settings = CertificateParams::new([name.clone()]).expect("a name");
        settings.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().expect("a key");
        let certificate = settings.signed_by(&key, &ca).expect("a certificate");
        write(&node.dir, &format!("{file}.pem"), &certificate.pem());
        write(&node.dir, &format!("{file}.key"), &key.serialize_pem());
    }
}

/// Writes a file that only the server's user can read.
pub fn write(dir: &Path, name: &str, text: &str) {
    let (path, owner) = (dir.join(name), dir.metadata().expect("a directory"));
    std::fs::write(&path, text).expect("the write succeeds");
    std::fs::set_permissions(&path, PermissionsExt::from_mode(0o600)).expect("is private");
    chown(&path, Some(owner.uid()), Some(owner.gid())).expect("is the server's");
}
