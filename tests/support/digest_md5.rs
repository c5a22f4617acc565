//! The client side of DIGEST-MD5 (RFC 2831) as Java clients use it. Tests can override every field of the
//! response.
//!
//! This module deliberately shares no code with the server, so that a bug cannot cancel itself out by
//! occurring on both sides.

use openssl::hash::{MessageDigest, hash};

/// A client's response to a challenge. [`Answer::to`] fills in the values that a correct client would send.
#[derive(Clone, Debug)]
pub struct Answer {
    pub user: String,
    pub password: String,
    pub realm: String,
    pub nonce: String,
    pub cnonce: String,
    pub nc: String,
    pub qop: String,
    pub uri: String,
    /// The authorization id. `None` omits the directive.
    pub authzid: Option<String>,
    /// Text that is appended verbatim after the other directives.
    pub more: String,
}

impl Answer {
    /// Builds a correct response to a ZooKeeper server's challenge.
    pub fn to(challenge: &[u8], user: &str, password: &str) -> Answer {
        let text = String::from_utf8_lossy(challenge).into_owned();
        let field = |name: &str| {
            let from = text.find(&format!("{name}=\"")).map_or(text.len(), |at| at + name.len() + 2);
            text[from..].split('"').next().unwrap_or_default().to_owned()
        };
        Answer {
            user: user.to_owned(),
            password: password.to_owned(),
            realm: field("realm"),
            nonce: field("nonce"),
            cnonce: "Y2xpZW50IG5vbmNl".to_owned(),
            nc: "00000001".to_owned(),
            qop: "auth".to_owned(),
            uri: "zookeeper/zk-sasl-md5".to_owned(),
            authzid: Some(user.to_owned()),
            more: String::new(),
        }
    }

    /// Computes the value of the `response` directive.
    pub fn proof(&self) -> String {
        let secret = md5(format!("{}:{}:{}", self.user, self.realm, self.password).as_bytes());
        let mut a1 = secret;
        a1.extend_from_slice(format!(":{}:{}", self.nonce, self.cnonce).as_bytes());
        if let Some(authzid) = &self.authzid {
            a1.extend_from_slice(format!(":{authzid}").as_bytes());
        }
        let mut a2 = format!("AUTHENTICATE:{}", self.uri);
        if self.qop != "auth" {
            a2.push_str(":00000000000000000000000000000000");
        }
        let ha1 = hex(&md5(&a1));
        let ha2 = hex(&md5(a2.as_bytes()));
        let text = format!("{ha1}:{}:{}:{}:{}:{ha2}", self.nonce, self.nc, self.cnonce, self.qop);
        hex(&md5(text.as_bytes()))
    }

    pub fn token(&self) -> Vec<u8> {
        self.token_with(&self.proof())
    }

    /// Encodes the token with `proof` as the value of the `response` directive.
    pub fn token_with(&self, proof: &str) -> Vec<u8> {
        let mut text = format!(
            "charset=utf-8,username=\"{}\",realm=\"{}\",nonce=\"{}\",nc={},cnonce=\"{}\",digest-uri=\"{}\",\
             maxbuf=65536,response={proof},qop={}",
            self.user, self.realm, self.nonce, self.nc, self.cnonce, self.uri, self.qop
        );
        if let Some(authzid) = &self.authzid {
            text.push_str(&format!(",authzid=\"{authzid}\""));
        }
        text.push_str(&self.more);
        text.into_bytes()
    }
}

fn md5(bytes: &[u8]) -> Vec<u8> {
    hash(MessageDigest::md5(), bytes).expect("MD5 is there").to_vec()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect()
}
