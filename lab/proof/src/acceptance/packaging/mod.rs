//! Scenarios of one area: installing the collection from its packages.

pub(crate) mod packages;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS];

const SCENARIOS: &[Scenario] = &[Scenario {
    name: "packages",
    description: "wheel, tarball, git URL and checkout each work with the README's commands, replace an \
             installation of b4dcb61, and uninstall cleanly",
    run: packages::every_method,
}];
