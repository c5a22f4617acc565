//! Authenticates users of the admin server and determines their roles.
//!
//! # Invariants
//!
//! * An identity is established only by a Kerberos ticket, a client certificate or a password. Neither the
//!   client's address nor a header that merely names a user is enough.
//! * Passwords are accepted only over TLS or from a loopback address.
//! * Authentication alone grants no permissions. They come from the user's role, and never from an ACL,
//!   which clients can set.

use std::net::IpAddr;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

use crate::auth::policy::{Client, Grants};
use crate::auth::reason::Reason;
use crate::auth::rules::AdminRole;
use crate::auth::sasl::AuthRefusal;
use crate::auth::{AclCaller, AuthOutcome, Providers, address_identity, x509_identities};
use crate::config::settings::AdminAuth;
use crate::kerberos::spnego::Spnego;
use crate::net::http::{HttpRequest, header};
use crate::replica::Shared;
use crate::server::auth::roles::AdminRoles;
use crate::types::Id;

/// A user who has authenticated to the admin server.
#[derive(Debug, Clone)]
pub struct AuthenticatedUser {
    /// The name that is shown in logs and on console pages.
    pub name: String,
    /// All identities that the user has authenticated as.
    pub ids: Vec<Id>,
    /// The full Kerberos principal. Roles can be assigned to the principal, whereas ACLs are matched only
    /// against the name that the mapping rules derive from it.
    pub principal: Option<Id>,
    /// The user's role, or `None` if no role is assigned to the user.
    pub role: Option<AdminRole>,
    /// The SPNEGO token to send in the response, which authenticates this server to the client.
    pub token: Option<Vec<u8>>,
}

fn principal_of(user: Option<&AuthenticatedUser>) -> Option<&str> {
    Some(user?.principal.as_ref()?.id.as_str())
}

/// Evaluates the access policies for a user. As with ACLs, the user's address does not count.
pub(super) fn grants_of(user: Option<&AuthenticatedUser>, shared: &Shared) -> Grants {
    let config = shared.config();
    let identities = user.map(|user| user.ids.as_slice()).unwrap_or_default();
    config.access.grants(&Client {
        caller: AclCaller { providers: &config.providers, identities },
        principal: principal_of(user),
        required_schemes: config.enforcement.schemes.as_deref(),
    })
}

/// The challenge that makes a browser ask for a password.
pub(crate) const BASIC_CHALLENGE: &str = "Basic realm=\"Oxkeeper\", charset=\"UTF-8\"";

/// The Basic credentials `logged-out:logged-out`. On logout, the console's script makes the browser store
/// these in place of the user's password.
const LOGGED_OUT: &str = "Basic bG9nZ2VkLW91dDpsb2dnZWQtb3V0";

/// Returns whether the request carries HTTP Basic credentials, which browsers remember and resend. The logout
/// placeholder does not count.
pub(crate) fn is_basic(request: &HttpRequest) -> bool {
    let scheme = request.header(header::AUTHORIZATION).and_then(|text| text.split_whitespace().next());
    scheme.is_some_and(|scheme| scheme.eq_ignore_ascii_case("Basic")) && !is_logged_out(request)
}

/// Returns whether the request carries the placeholder credentials that a browser sends after a logout.
pub(crate) fn is_logged_out(request: &HttpRequest) -> bool {
    request.header(header::AUTHORIZATION) == Some(LOGGED_OUT)
}

/// Authenticates HTTP requests and maps identities to admin roles.
#[derive(Debug)]
pub struct Authenticator {
    auth: AdminAuth,
    roles: Arc<AdminRoles>,
    providers: Providers,
    spnego: Option<Spnego>,
    x509_super_user: Option<String>,
}

impl Authenticator {
    /// Creates an authenticator from the `admin.auth.*` settings and the authentication providers that are
    /// also used for ZooKeeper clients.
    pub fn new(
        auth: &AdminAuth,
        providers: &Providers,
        spnego: Option<Spnego>,
        x509_super_user: Option<String>,
    ) -> Authenticator {
        let roles = Arc::new(AdminRoles::new(auth, None));
        Authenticator { auth: auth.clone(), roles, providers: providers.clone(), spnego, x509_super_user }
    }

    /// Uses the running server's roles, which follow its reloads and know its groups.
    pub(super) fn with_roles(self, roles: &Arc<AdminRoles>) -> Authenticator {
        Authenticator { roles: Arc::clone(roles), ..self }
    }

    /// See [`AdminRoles::were_assigned`].
    pub(super) fn has_roles(&self) -> bool {
        self.roles.were_assigned()
    }

    /// Returns whether an `access.deny` key lists the user or the address.
    pub(super) fn is_denied(&self, user: Option<&AuthenticatedUser>, peer: IpAddr) -> bool {
        let mut ids = user.map(|user| user.ids.clone()).unwrap_or_default();
        ids.push(address_identity(peer.to_canonical()));
        let caller = AclCaller { providers: &self.providers, identities: &ids };
        self.roles.is_denied(&Client::new(caller, principal_of(user)))
    }

    /// Returns the `WWW-Authenticate` values to send to a client that has to authenticate.
    pub(crate) fn challenges(&self, asked: &HttpRequest) -> Vec<&'static str> {
        let mut challenges = Vec::new();
        if self.spnego.is_some() {
            challenges.push("Negotiate");
        }
        if self.accepts_passwords(asked) {
            challenges.push(BASIC_CHALLENGE);
        }
        challenges
    }

    fn accepts_passwords(&self, asked: &HttpRequest) -> bool {
        let safe = asked.secure || asked.peer.ip().to_canonical().is_loopback();
        self.auth.digest && self.providers.digest.is_some() && safe
    }

    /// Authenticates a request. Returns `None` if the request carries no credentials.
    ///
    /// Verifying credentials is CPU-intensive, so this must not be called on a worker thread of the async
    /// runtime.
    ///
    /// # Errors
    ///
    /// Returns a refusal if the credentials are invalid or malformed, or if their scheme is not accepted.
    pub fn identify(&self, asked: &HttpRequest) -> Result<Option<AuthenticatedUser>, AuthRefusal> {
        if is_logged_out(asked) {
            return Ok(self.by_certificate(asked));
        }
        let has_header = asked.headers.contains_key(header::AUTHORIZATION);
        let Some(text) = asked.header(header::AUTHORIZATION) else {
            // An unusable header is an error. It must not be treated like a request without credentials.
            if has_header {
                return Err(AuthRefusal::new(
                    Reason::AuthRefused,
                    "the request has several Authorization headers, or one that is not plain text",
                ));
            }
            return Ok(self.by_certificate(asked));
        };
        let (scheme, data) = text.trim().split_once(' ').unwrap_or((text.trim(), ""));
        let data = data.trim();
        match scheme {
            // ZooKeeper's own format, in which `user:password` is not Base64-encoded.
            "digest" => self.by_password(asked, Zeroizing::new(data.to_owned())).map(Some),
            "x509" => self.by_certificate(asked).map(Some).ok_or_else(|| {
                AuthRefusal::new(Reason::AuthRefused, "no client certificate on this connection")
            }),
            _ if scheme.eq_ignore_ascii_case("Negotiate") => self.by_ticket(data).map(Some),
            _ if scheme.eq_ignore_ascii_case("Basic") => {
                let bytes = STANDARD.decode(data).map(Zeroizing::new).ok();
                let text = bytes.as_ref().and_then(|bytes| std::str::from_utf8(bytes).ok());
                let text =
                    text.ok_or_else(|| AuthRefusal::new(Reason::AuthRefused, "malformed Basic credentials"))?;
                self.by_password(asked, Zeroizing::new(text.to_owned())).map(Some)
            }
            _ => Err(AuthRefusal::new(
                Reason::AuthScheme,
                "the admin server supports only the schemes Negotiate, Basic, digest and x509",
            )),
        }
    }

    fn by_ticket(&self, data: &str) -> Result<AuthenticatedUser, AuthRefusal> {
        let spnego = self.spnego.as_ref();
        let spnego = spnego.ok_or_else(|| {
            AuthRefusal::new(
                Reason::AuthScheme,
                "Kerberos is not enabled for the admin server; set admin.auth.kerberos=true",
            )
        })?;
        let token = STANDARD.decode(data);
        let token = token
            .map_err(|_| AuthRefusal::new(Reason::KrbBadToken, "the Negotiate token is not valid base64"))?;
        let (login, token) = spnego.accept(&token)?;
        let ids = self.providers.login_identities(&login);
        // The `admin.auth.*` keys may name either the full principal or the name that it is mapped to.
        let principal = Id::new("sasl", login.principal.as_str());
        let role = self.role(ids.iter().chain([&principal]));
        Ok(AuthenticatedUser { name: login.principal, ids, principal: Some(principal), role, token })
    }

    fn by_certificate(&self, asked: &HttpRequest) -> Option<AuthenticatedUser> {
        let certificate = asked.certificate.as_ref()?;
        let ids = x509_identities(&certificate.name, self.x509_super_user.as_deref());
        let role = self.role(ids.iter());
        Some(AuthenticatedUser { name: certificate.name.clone(), ids, principal: None, role, token: None })
    }

    fn by_password(
        &self,
        asked: &HttpRequest,
        user_password: Zeroizing<String>,
    ) -> Result<AuthenticatedUser, AuthRefusal> {
        if !self.accepts_passwords(asked) {
            let why = "passwords are accepted only if admin.auth.digest is true, and only over TLS or from \
                 this machine";
            return Err(AuthRefusal::new(Reason::AuthScheme, why));
        }
        if !user_password.contains(':') {
            return Err(AuthRefusal::new(
                Reason::AuthRefused,
                "the credentials must have the form user:password",
            ));
        }
        let peer = asked.peer.ip();
        match self.providers.authenticate("digest", user_password.as_bytes(), peer, &[]) {
            AuthOutcome::Added(ids) => {
                let user = user_password.split(':').next().unwrap_or_default();
                let role = self.role(ids.iter());
                Ok(AuthenticatedUser { name: user.to_owned(), ids, principal: None, role, token: None })
            }
            AuthOutcome::Failed(refusal) | AuthOutcome::Closed(refusal) => Err(refusal),
        }
    }

    /// Returns the highest role that is assigned to any of `ids`. A second `sasl` id is the full principal.
    pub(crate) fn role<'a>(&self, ids: impl Iterator<Item = &'a Id>) -> Option<AdminRole> {
        let (sasl, mut ids): (Vec<Id>, Vec<Id>) = ids.cloned().partition(|id| id.scheme == "sasl");
        ids.extend(sasl.first().cloned());
        let caller = AclCaller { providers: &self.providers, identities: &ids };
        self.roles.role(&Client::new(caller, sasl.get(1).map(|principal| principal.id.as_str())))
    }

    /// Returns the authentication providers, which the tree browser needs to evaluate ACLs.
    pub(crate) fn providers(&self) -> &Providers {
        &self.providers
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;
    use crate::auth::generate_digest;
    use crate::config::ConfiguredId;
    use crate::config::Secret;
    use crate::config::settings::DigestAlgorithm;
    use crate::net::http::{Body, HeaderMap, HeaderValue, Method};
    use crate::tls::X509Identity;

    fn asked(peer: &str, authorization: Option<&str>) -> HttpRequest {
        let mut headers = HeaderMap::new();
        if let Some(text) = authorization {
            headers.insert(header::AUTHORIZATION, HeaderValue::from_str(text).expect("a header"));
        }
        HttpRequest {
            method: Method::GET,
            path: "/".to_owned(),
            query: Vec::new(),
            headers,
            body: Body::default(),
            peer: SocketAddr::new(peer.parse().expect("an address"), 1),
            local_peer: None,
            secure: false,
            certificate: None,
        }
    }

    fn authenticator() -> Authenticator {
        let super_digest = generate_digest(DigestAlgorithm::Sha1, "root:pw");
        let providers = Providers {
            digest: Some(DigestAlgorithm::Sha1),
            super_digest: Some(Secret::new(&super_digest)),
            ..Providers::default()
        };
        let auth = AdminAuth {
            readers: vec![
                ConfiguredId::new("digest", &generate_digest(DigestAlgorithm::Sha1, "bob:b")),
                ConfiguredId::parse("x509:*"),
            ],
            operators: vec![ConfiguredId::parse("x509:CN=ops")],
            ..AdminAuth::default()
        };
        Authenticator::new(&auth, &providers, None, Some("CN=root".to_owned()))
    }

    fn role_of(authorization: &str) -> Option<AdminRole> {
        let known = authenticator().identify(&asked("127.0.0.1", Some(authorization)));
        known.expect("taken").expect("somebody").role
    }

    #[test]
    fn passwords_give_the_roles_of_their_digests() {
        assert_eq!(role_of("digest root:pw"), Some(AdminRole::Restore));
        assert_eq!(role_of("Basic cm9vdDpwdw=="), Some(AdminRole::Restore));
        assert_eq!(role_of("digest bob:b"), Some(AdminRole::Read));
        assert_eq!(role_of("digest bob:wrong"), None);
        assert_eq!(role_of("digest anybody:x"), None);
    }

    #[test]
    fn a_digest_wildcard_grants_no_role() {
        let auth = AdminAuth { operators: vec![ConfiguredId::parse("digest:*")], ..AdminAuth::default() };
        let providers = Providers { digest: Some(DigestAlgorithm::Sha1), ..Providers::default() };
        let known = Authenticator::new(&auth, &providers, None, None)
            .identify(&asked("127.0.0.1", Some("digest anybody:x")))
            .expect("taken")
            .expect("somebody");
        assert_eq!(known.role, None);
    }

    #[test]
    fn remote_passwords_over_plain_http_are_refused() {
        let authenticator = authenticator();
        assert!(authenticator.identify(&asked("10.0.0.1", Some("digest root:pw"))).is_err());
        assert!(authenticator.challenges(&asked("10.0.0.1", None)).is_empty());
        let secure = HttpRequest { secure: true, ..asked("10.0.0.1", Some("digest root:pw")) };
        assert!(authenticator.identify(&secure).is_ok());
    }

    #[test]
    fn certificates_are_known_by_their_subject() {
        let with = |name: &str| {
            let certificate =
                X509Identity { name: name.to_owned(), serial: "1".to_owned(), not_after: i64::MAX };
            let asked = HttpRequest { certificate: Some(certificate), ..asked("10.0.0.1", None) };
            authenticator().identify(&asked).expect("taken").expect("somebody").role
        };
        assert_eq!(with("CN=anybody"), Some(AdminRole::Read));
        assert_eq!(with("CN=ops"), Some(AdminRole::Operate));
        assert_eq!(with("CN=root"), Some(AdminRole::Restore));
    }

    #[test]
    fn other_schemes_and_broken_headers_are_refused_not_ignored() {
        for text in [
            "ip",
            "ip 127.0.0.1",
            "x509",
            "Basic ###",
            "Basic eA==",
            "Negotiate abc",
            "Bearer x",
            "Digest a=b",
            "",
        ] {
            let known = authenticator().identify(&asked("127.0.0.1", Some(text)));
            assert!(known.is_err(), "{text:?} gave {known:?}");
        }
        let mut twice = asked("127.0.0.1", Some("digest root:pw"));
        twice.headers.append(header::AUTHORIZATION, HeaderValue::from_static("digest bob:b"));
        assert!(authenticator().identify(&twice).is_err());
        assert!(authenticator().identify(&asked("127.0.0.1", None)).is_ok_and(|known| known.is_none()));
    }
}
