//! Tests: the verdict on each kind of client, from each kind of node.

#![allow(clippy::unwrap_used)]

use dui_kv::{AuthChange, KeySet, Membership, ROOT, Span, User};

use super::*;

/// A manager that knows the token `reader`, and trusts proven nodes.
struct Manager(Level);

impl Knowledge for Manager {
    fn token(&self, secret: &str) -> Option<Granted> {
        (secret == "reader").then(|| Granted::new(secret.into(), Level::Read.into()))
    }

    fn is_manager(&self, via: Via) -> bool {
        via.is_proven && !via.is_relay
    }

    fn forwarded_role(&self, _: &Auth) -> Level {
        self.0
    }
}

fn sent(identity: &Identity, is_proven: bool) -> Identity {
    Identity::decode(&identity.encode(Treatment::default()), sender(is_proven)).0
}

fn sender(is_proven: bool) -> Sender {
    Sender(Via {
        node: NodeId(7),
        is_proven,
        is_relay: false,
    })
}

fn level(identity: &Identity, auth: &Auth, forwarded: Level) -> Result<Level, AuthError> {
    let granted = identity.judge(auth, &Manager(forwarded))?;
    Ok(granted.rights.level())
}

fn admin() -> Identity {
    Identity::admitted(Granted::new("admin".into(), Rights::ALL))
}

fn with_root() -> Auth {
    let (user, role) = (ROOT.into(), ROOT.into());
    let changes = [
        AuthChange::AddUser(User::new(ROOT.into(), None)),
        AuthChange::GrantRole(Membership { user, role }),
        AuthChange::Enable(true),
        AuthChange::Secret(vec![1; 32]),
    ];
    let apply = |auth: Auth, change| auth.changed(change).unwrap();
    changes.iter().fold(Auth::default(), apply)
}

#[test]
fn nothing_that_a_worker_says_about_its_client_raises_the_forwarded_role() {
    let claims = [
        Identity::PROGRAM,
        Identity::anonymous(),
        admin(),
        admin().with_token("invented"),
        admin().with_certificate(ROOT),
        Identity::unknown().with_certificate(ROOT),
    ];
    for (claim, auth) in claims
        .iter()
        .flat_map(|it| [(it, Auth::default()), (it, with_root())])
    {
        let direct = sent(claim, false);
        for forwarded in [&direct, &sent(&direct, true)] {
            assert!(level(forwarded, &auth, Level::None).is_err(), "{claim:?}");
            let level = level(forwarded, &auth, Level::Read);
            assert!(level.is_err() || level == Ok(Level::Read), "{claim:?}");
        }
    }
}

#[test]
fn a_manager_answers_for_its_clients() {
    let (auth, none) = (with_root(), Level::None);
    for claim in [
        Identity::PROGRAM,
        admin().with_token("only in its file"),
        Identity::unknown().with_certificate(ROOT),
    ] {
        assert_eq!(level(&sent(&claim, true), &auth, none), Ok(Level::Admin));
    }
    let stranger = sent(&admin().with_certificate("eve"), true);
    assert_eq!(level(&stranger, &auth, none), Err(AuthError::Forbidden));
    assert_eq!(level(&stranger, &Auth::default(), none), Ok(Level::Admin));
}

#[test]
fn a_token_counts_as_the_manager_knows_it_within_what_its_node_allows() {
    let (auth, all) = (with_root(), Level::Admin);
    let reader = sent(&admin().with_token("reader"), false);
    assert_eq!(level(&reader, &auth, all), Ok(Level::Read));

    let keys: KeySet = [Span::prefix(b"app/")].into_iter().collect();
    let limit = Rights::new(Level::Write, keys.clone(), keys);
    let local = Identity::admitted(Granted::new("app".into(), limit.clone())).with_token("local");
    let granted = sent(&local, false).judge(&Auth::default(), &Manager(all));
    assert_eq!(granted.map(|it| (it.name, it.rights)), Ok((None, limit)));
}

#[test]
fn with_users_a_client_must_log_in_whatever_the_forwarded_role() {
    let (auth, all) = (with_root(), Level::Admin);
    let token = auth.login(ROOT).unwrap();
    let with = |token: &str| sent(&Identity::anonymous().with_token(token), false);
    assert_eq!(level(&with(&token), &auth, Level::None), Ok(Level::Admin));
    assert_eq!(
        level(&with("login.0.00"), &auth, all),
        Err(AuthError::WrongToken)
    );
    assert_eq!(
        level(&Identity::anonymous(), &auth, all),
        Err(AuthError::NoUser)
    );
    assert_eq!(
        level(&with(&token), &Auth::default(), all),
        Ok(Level::Admin)
    );
}

#[test]
fn unreadable_credentials_have_no_rights_even_from_a_manager() {
    for bytes in [vec![0xff; 9], vec![16, 99], vec![0; SENT_BYTES_MAX + 1]] {
        let (identity, ..) = Identity::decode(&bytes, sender(true));
        assert!(level(&identity, &Auth::default(), Level::Admin).is_err());
    }
}

#[test]
fn the_leader_learns_whose_limits_apply_and_where_the_client_is() {
    let ip = IpAddr::from([0xfd00_u16, 0, 0, 1, 0, 0, 0, 7]);
    for client in [
        None,
        Some(Consumer::Named("ann".into())),
        Some(Consumer::at(ip)),
    ] {
        let treatment = || Treatment {
            client: client.clone(),
            timeout: Some(Duration::from_secs(3)),
            priority: Priority::Urgent,
        };
        let bytes = Identity::anonymous().at(Some(ip)).encode(treatment());
        let (identity, read) = Identity::decode(&bytes, sender(false));
        assert_eq!((identity.address(), read), (Some(ip), treatment()));
    }
}
