//! Creates, renews and imports the members' keys and certificates.
//!
//! Every renewal uses a new key. While a site's authority has the request, that key waits in `next.key`, so
//! the host's directory can still be installed with its old certificate.

use std::path::{Path, PathBuf};

use openssl::asn1::Asn1Time;
use openssl::pkey::{PKey, Private};
use openssl::x509::{X509, X509Req};

use super::args::{RotationStep, SetupArgs};
use super::authority::signing_request;
use super::chain::{self, Chain};
use super::directory::{CERTIFICATE, Directory, File, KEY, NEXT_KEY, REQUEST};
use super::error::SetupError;
use super::plan::{Issuer, Member, SetupPlan};
use super::report::Warnings;
use super::trust;

pub(super) fn update(
    directory: &mut Directory,
    args: &SetupArgs,
    plan: &SetupPlan,
    members: &[Member],
    warnings: &mut Warnings,
) -> Result<(), SetupError> {
    let issuer = trust::issuer_certificates(directory, plan)?;
    if !args.import.is_empty() {
        import(directory, &args.import, members, &issuer, warnings)?;
    }
    for member in members {
        adopt_next_key(directory, &member.folder())?;
        if is_due(directory, args, member, &issuer)? {
            match plan.issuer {
                Issuer::Generated => {
                    if let Some(authority) = issuer.first()
                        && authority.not_after() < Asn1Time::days_from_now(0)?
                    {
                        warnings.refuse(SetupError::AuthorityExpired)?;
                    }
                    issue(directory, plan, member)?;
                }
                Issuer::Site => request(directory, plan, member)?,
            }
        }
    }
    Ok(())
}

/// Whether this run has to provide a new certificate for `member`.
fn is_due(
    directory: &Directory,
    args: &SetupArgs,
    member: &Member,
    issuer: &[X509],
) -> Result<bool, SetupError> {
    let folder = member.folder();
    let renews = args.renew.as_ref().is_some_and(|hosts| hosts.is_empty() || hosts.contains(&member.host));
    let switches = args.rotate_ca == Some(RotationStep::Switch);
    let Some(chain) = chain::of_host(directory, &folder) else {
        return Ok(renews || switches || directory.read(folder.join(CERTIFICATE))?.is_none());
    };
    Ok(match args.within {
        _ if switches => !chain.is_from(issuer)?,
        Some(days) if renews => chain.expires_within(days.into(), issuer)?,
        _ => renews,
    })
}

fn issue(directory: &mut Directory, plan: &SetupPlan, member: &Member) -> Result<(), SetupError> {
    let key = create_key(directory, plan, member, KEY)?;
    let certificate =
        trust::issuer(directory, plan)?.issue(&plan.names_of(&member.host), &key, plan.days())?;
    directory.put(File::public(member.folder().join(CERTIFICATE), certificate));
    Ok(())
}

/// Writes a signing request, unless one with the right type of key is already waiting for its certificate.
fn request(directory: &mut Directory, plan: &SetupPlan, member: &Member) -> Result<(), SetupError> {
    let folder = member.folder();
    let name = if directory.read(folder.join(CERTIFICATE))?.is_some() { NEXT_KEY } else { KEY };
    match chain::stored_key(directory, &folder.join(name))? {
        Some(key) if plan.key_type.is_none_or(|wanted| wanted.matches(&key)) => {
            if !directory.read(folder.join(REQUEST))?.is_some_and(|request| is_request_for(&request, &key)) {
                directory.put(File::public(
                    folder.join(REQUEST),
                    signing_request(&plan.names_of(&member.host), &key)?,
                ));
            }
        }
        _ => drop(create_key(directory, plan, member, name)?),
    }
    Ok(())
}

fn is_request_for(pem: &[u8], key: &PKey<Private>) -> bool {
    X509Req::from_pem(pem).and_then(|request| request.verify(key)).unwrap_or(false)
}

fn create_key(
    directory: &mut Directory,
    plan: &SetupPlan,
    member: &Member,
    name: &str,
) -> Result<PKey<Private>, SetupError> {
    let key = plan.key_type.unwrap_or_default().generate()?;
    directory.put(File::private(member.folder().join(name), key.private_key_to_pem_pkcs8()?));
    directory.put(File::public(
        member.folder().join(REQUEST),
        signing_request(&plan.names_of(&member.host), &key)?,
    ));
    Ok(key)
}

/// Replaces a host's key with the waiting one once the certificate for that key has arrived.
fn adopt_next_key(directory: &mut Directory, folder: &Path) -> Result<(), SetupError> {
    if let Some(key) = chain::stored_key(directory, &folder.join(NEXT_KEY))?
        && let Ok(certificates) = chain::stored(directory, folder.join(CERTIFICATE))
        && Chain::for_key(&key, &certificates).is_some()
    {
        directory.put(File::private(folder.join(KEY), key.private_key_to_pem_pkcs8()?));
        directory.remove(folder.join(NEXT_KEY));
    }
    Ok(())
}

/// Gives each member the certificate in `files` that is for its key.
fn import(
    directory: &mut Directory,
    files: &[PathBuf],
    members: &[Member],
    issuer: &[X509],
    warnings: &mut Warnings,
) -> Result<(), SetupError> {
    if issuer.is_empty() {
        return Err(SetupError::NoAuthority);
    }
    let contents = files.iter().map(|file| chain::read(file)).collect::<Result<Vec<_>, _>>()?;
    let pool = [&contents.concat(), issuer].concat();
    let mut used = Vec::new();
    let mut is_any_waiting = false;
    for member in members {
        let folder = member.folder();
        let keys = [
            chain::stored_key(directory, &folder.join(NEXT_KEY))?,
            chain::stored_key(directory, &folder.join(KEY))?,
        ];
        let is_signed = |key: &PKey<Private>| Chain::for_key(key, &pool).is_some();
        is_any_waiting |= match &keys {
            [Some(next), _] => !is_signed(next),
            [None, key] => {
                !key.as_ref().is_some_and(is_signed) && directory.read(folder.join(CERTIFICATE))?.is_none()
            }
        };
        let Some(chain) = keys.iter().flatten().find_map(|key| Chain::for_key(key, &pool)) else { continue };
        if let Some(rejection) = chain.rejection(&member.host, issuer)? {
            warnings.refuse(rejection)?;
        }
        directory.put(File::public(folder.join(CERTIFICATE), chain::to_pem(chain.certificates())?));
        used.extend_from_slice(chain.certificates());
    }
    if used.is_empty() {
        return Err(SetupError::NotRequested(files[0].clone()));
    }
    for (file, certificates) in files.iter().zip(&contents) {
        if !certificates.iter().any(|certificate| used.contains(certificate) || issuer.contains(certificate))
        {
            // A leftover file is harmless, unless it may have been meant for a host that is still waiting.
            let unused = SetupError::NotRequested(file.clone());
            if is_any_waiting {
                warnings.refuse(unused)?;
            } else {
                warnings.push(unused.to_string());
            }
        }
    }
    Ok(())
}
