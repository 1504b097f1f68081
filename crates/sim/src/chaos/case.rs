//! Case: the parameters that determine a run.

use std::fmt;

use super::plan::Plan;

/// The parameters of one run. With unchanged code, a case always produces the same run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Case {
    /// The seed of the plan and of all random numbers.
    pub seed: u64,
    /// Overrides the number of nodes, which otherwise depends on the seed.
    pub nodes: Option<usize>,
    /// If set, the run applies only the faults with these ids.
    pub only: Option<Vec<usize>>,
    /// A bug that is deliberately enabled in all nodes.
    #[cfg(feature = "bugs")]
    pub bug: Option<dui_core::Bug>,
}

impl Case {
    /// Creates the case of this seed, without overrides.
    pub fn of(seed: u64) -> Self {
        Self {
            seed,
            ..Self::default()
        }
    }

    /// The plan of this case.
    pub fn plan(&self) -> Plan {
        let mut plan = Plan::of(self.seed);
        if let Some(nodes) = self.nodes {
            plan.nodes = nodes;
        }
        if let Some(only) = &self.only {
            plan.keep(only);
        }
        plan
    }
}

/// Formats the case as arguments for `dui-sim`. With these arguments, `dui-sim` runs the same case
/// again.
impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "chaos --seeds {}..{}", self.seed, self.seed + 1)?;
        if let Some(nodes) = self.nodes {
            write!(f, " --nodes {nodes}")?;
        }
        if let Some(only) = &self.only {
            let only: Vec<String> = only.iter().map(ToString::to_string).collect();
            write!(f, " --faults {}", only.join(","))?;
        }
        #[cfg(feature = "bugs")]
        if let Some(bug) = self.bug {
            write!(f, " --bug {}", bug.as_str())?;
        }
        Ok(())
    }
}
