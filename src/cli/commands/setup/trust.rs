//! The certificate authorities that members and clients trust, and the rotation from one to the next.
//!
//! Hosts receive their files at different times, so the files of each step work together with those of the
//! step before: `start` adds the next authority to the trust stores, `switch` makes it the issuer, and
//! `finish` removes the old one.
//!
//! # Invariants
//!
//! * Without `--force`, no run removes the authority of a member's certificate from the trust stores.
//! * Certificates that the operator has added to a trust store stay in it.

use std::path::{Path, PathBuf};

use openssl::x509::X509;

use super::args::{RotationStep, SetupArgs};
use super::authority::CertificateAuthority;
use super::chain;
use super::directory::{CA_CERTIFICATE, CA_KEY, CLIENTS, Directory, File, TRUST_STORE};
use super::error::SetupError;
use super::plan::{Issuer, Member, Rotation, SetupPlan};
use super::report::Warnings;

/// The paths of an authority's files. A site's own authority has no key here.
struct AuthorityFiles {
    key: &'static str,
    certificate: &'static str,
}

const CURRENT: AuthorityFiles = AuthorityFiles { key: CA_KEY, certificate: CA_CERTIFICATE };
const NEXT: AuthorityFiles = AuthorityFiles { key: "ca/next.key", certificate: "ca/next.pem" };

impl AuthorityFiles {
    fn of_issuer(plan: &SetupPlan) -> Self {
        if plan.rotation == Some(Rotation::Switched) { NEXT } else { CURRENT }
    }

    fn generate(&self, directory: &mut Directory, plan: &SetupPlan) -> Result<(), SetupError> {
        let authority = CertificateAuthority::generate(plan.realm.as_ref())?;
        directory.put(File::private(self.key, authority.key_pem()?));
        directory.put(File::public(self.certificate, authority.certificate_pem()?));
        Ok(())
    }

    fn import(&self, directory: &mut Directory, file: &Path) -> Result<(), SetupError> {
        directory.put(File::public(self.certificate, chain::to_pem(&chain::read(file)?)?));
        directory.remove(self.key);
        Ok(())
    }
}

/// Returns the certificates of the authority that issues new certificates.
pub(super) fn issuer_certificates(directory: &Directory, plan: &SetupPlan) -> Result<Vec<X509>, SetupError> {
    chain::stored(directory, AuthorityFiles::of_issuer(plan).certificate)
}

/// Returns the generated authority that issues new certificates.
pub(super) fn issuer(directory: &Directory, plan: &SetupPlan) -> Result<CertificateAuthority, SetupError> {
    let AuthorityFiles { key, certificate } = AuthorityFiles::of_issuer(plan);
    let why = match CertificateAuthority::from_pem(&directory.require(key)?, &directory.require(certificate)?)
    {
        Ok(Some(authority)) => return Ok(authority),
        Ok(None) => format!("this key does not match the certificate in {certificate}"),
        Err(why) => format!("this key or {certificate} is damaged: {why}"),
    };
    Err(SetupError::unusable(&directory.path(key), why))
}

/// Applies `--ca` and `--rotate-ca`, and brings the trust stores of the members and clients up to date.
pub(super) fn update(
    directory: &mut Directory,
    args: &SetupArgs,
    plan: &mut SetupPlan,
    members: &[Member],
    warnings: &mut Warnings,
) -> Result<(), SetupError> {
    let folders = members.iter().map(Member::folder).chain([PathBuf::from(CLIENTS)]);
    let stores: Vec<PathBuf> = folders.map(|folder| folder.join(TRUST_STORE)).collect();
    if directory.read(CURRENT.certificate)?.is_none() {
        // An operator can also save the authority's certificate in the hosts' directories by hand.
        match stores.iter().find(|store| directory.path(store).exists()) {
            Some(store) => {
                let pem = chain::to_pem(&chain::stored(directory, store)?)?;
                directory.put(File::public(CURRENT.certificate, pem));
            }
            None if plan.issuer == Issuer::Generated => CURRENT.generate(directory, plan)?,
            None => {}
        }
    }
    let before = trusted(directory, plan)?;
    match (args.rotate_ca, args.ca.as_deref()) {
        (Some(RotationStep::Start), file) => start(directory, plan, file)?,
        (Some(RotationStep::Switch), None) => switch(plan)?,
        (Some(RotationStep::Finish), None) => finish(directory, plan)?,
        (None, Some(file)) if plan.issuer == Issuer::Site => name_authority(directory, plan, file, &before)?,
        (_, Some(_)) => return Err(SetupError::UnexpectedAuthority),
        (None, None) => {}
    }
    let after = trusted(directory, plan)?;
    for member in members {
        if let Some(chain) = chain::of_host(directory, &member.folder())
            && chain.is_from(&before)?
            && !chain.is_from(&after)?
        {
            warnings.refuse(SetupError::AuthorityInUse(member.host.clone()))?;
        }
    }
    for store in stores.iter().filter(|_| !after.is_empty()) {
        let mut certificates = chain::stored(directory, store)?;
        certificates.retain(|certificate| after.contains(certificate) || !before.contains(certificate));
        certificates.extend_from_slice(&after);
        directory.put(File::public(store, chain::to_pem(&certificates)?));
    }
    Ok(())
}

fn trusted(directory: &Directory, plan: &SetupPlan) -> Result<Vec<X509>, SetupError> {
    let mut certificates = chain::stored(directory, CURRENT.certificate)?;
    if plan.rotation.is_some() {
        directory.require(NEXT.certificate)?;
        certificates.extend(chain::stored(directory, NEXT.certificate)?);
    }
    Ok(certificates)
}

/// Applies `--ca` without a step. During a rotation, it can only repeat an authority that is already trusted.
fn name_authority(
    directory: &mut Directory,
    plan: &SetupPlan,
    file: &Path,
    trusted: &[X509],
) -> Result<(), SetupError> {
    match plan.rotation {
        None => CURRENT.import(directory, file),
        Some(_) if chain::read(file)?.iter().all(|certificate| trusted.contains(certificate)) => Ok(()),
        Some(_) => Err(SetupError::UnexpectedAuthority),
    }
}

fn start(directory: &mut Directory, plan: &mut SetupPlan, file: Option<&Path>) -> Result<(), SetupError> {
    match (plan.rotation, file, plan.issuer) {
        (Some(Rotation::Started(_)), None, _) => {}
        // A wrong file may be noticed only when the new certificates are imported, so it can be corrected.
        (None | Some(Rotation::Started(_)), Some(file), _) | (_, Some(file), Issuer::Site) => {
            NEXT.import(directory, file)?;
            plan.rotation = Some(Rotation::Started(Issuer::Site));
        }
        (Some(Rotation::Switched), ..) => return Err(SetupError::StepOutOfOrder("finish")),
        (None, None, Issuer::Site) => return Err(SetupError::NoAuthority),
        (None, None, Issuer::Generated) => {
            NEXT.generate(directory, plan)?;
            plan.rotation = Some(Rotation::Started(Issuer::Generated));
        }
    }
    Ok(())
}

fn switch(plan: &mut SetupPlan) -> Result<(), SetupError> {
    if let Rotation::Started(issuer) = plan.rotation.ok_or(SetupError::StepOutOfOrder("start"))? {
        plan.issuer = issuer;
        plan.rotation = Some(Rotation::Switched);
    }
    Ok(())
}

fn finish(directory: &mut Directory, plan: &mut SetupPlan) -> Result<(), SetupError> {
    match plan.rotation.take() {
        None => {}
        Some(Rotation::Started(_)) => return Err(SetupError::StepOutOfOrder("switch")),
        Some(Rotation::Switched) => {
            match plan.issuer {
                Issuer::Generated => {
                    directory.put(File::private(CURRENT.key, directory.require(NEXT.key)?.to_vec()))
                }
                Issuer::Site => directory.remove(CURRENT.key),
            }
            directory.put(File::public(CURRENT.certificate, directory.require(NEXT.certificate)?.to_vec()));
        }
    }
    directory.remove(NEXT.key);
    directory.remove(NEXT.certificate);
    Ok(())
}
