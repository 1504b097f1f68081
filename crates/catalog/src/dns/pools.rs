//! Pools: the endpoints of large services, kept so that an answer costs only what fits into it.

use std::collections::BTreeMap;

use hickory_proto::rr::RecordType;

use super::answer::{draw, eligible};
use super::endpoint::{Endpoint, Finding};
use super::find::service_in;
use super::subject::Subject;
use crate::catalog::Catalog;

/// A smaller service is looked up for each query.
const ENDPOINTS_MIN: usize = 32;
/// After so many, all pools are dropped. They need about 8 MiB.
const ENDPOINTS_MAX: usize = 200_000;

/// A name, whether it prefers the zone, and the type of the query.
type Question = (String, bool, RecordType);

#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Pools {
    all: BTreeMap<Question, Pool>,
    added: usize,
}

#[derive(Debug)]
struct Pool {
    service: String,
    version: u64,
    endpoints: Vec<Endpoint>,
}

impl Pools {
    /// Like [`Subject::find`], but of a large service only `count` endpoints at random.
    pub(super) fn draw(
        &mut self,
        catalog: &Catalog,
        (subject, kind): (&Subject, RecordType),
        count: usize,
        seed: u64,
    ) -> Finding {
        let Some((full, is_near)) = subject.of_service() else {
            return subject.find(catalog);
        };
        let question = (full, is_near, kind);
        let service = service_in(catalog, &question.0).0;
        let version = catalog.version_of(service);
        let pool = match self.all.get_mut(&question) {
            Some(pool) if (&*pool.service, pool.version) == (service, version) => pool,
            _ => match subject.find(catalog) {
                Finding::Endpoints(all) if all.len() >= ENDPOINTS_MIN => {
                    if self.added > ENDPOINTS_MAX {
                        *self = Self::default();
                    }
                    self.added += all.len();
                    let pool = Pool {
                        service: service.into(),
                        version,
                        endpoints: eligible(all, kind),
                    };
                    self.all.remove(&question);
                    self.all.entry(question).or_insert(pool)
                }
                few => return few,
            },
        };
        Finding::Endpoints(draw(&mut pool.endpoints, count, seed).to_vec())
    }
}
