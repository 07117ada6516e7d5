//! Users of earlier releases: each has a cluster that their own release has formed, installs today's collection in its place, and
//! goes on with what they had written. `lab/proof/users` has their files. This file owns the releases and the order of things.

mod b4dcb61;
mod c968fe2;
mod cut_off;
mod home;
mod standing;

use anyhow::{Result, bail};

use super::Scenario;
use super::scene::Scene;
use crate::lab::Node;
use home::Home;

/// What is proven of releases.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "upgrade",
        what: "what users of c968fe2 wrote works over the cluster that it formed",
        run: |scene| play(scene, "c968fe2", c968fe2::USERS),
    },
    Scenario {
        name: "upgrade-b4dcb61",
        what: "what users of b4dcb61 wrote works over the cluster that it formed",
        run: |scene| play(scene, "b4dcb61", b4dcb61::USERS),
    },
    Scenario {
        name: "upgrade-cut-off",
        what: "joins, admissions and removals that releases began and that were cut off are taken up",
        run: |scene| RELEASES.iter().try_for_each(|release| cut_off::all(scene, release)),
    },
    Scenario {
        name: "upgrade-qdevice",
        what: "a quorum device that a release has set up votes on, and goes without a trace",
        run: |scene| RELEASES.iter().try_for_each(|release| standing::device(scene, release)),
    },
    Scenario {
        name: "upgrade-methods",
        what: "nodes join members of a release by every credential that a member issues, and by its dedicated user",
        run: |scene| RELEASES.iter().try_for_each(|release| standing::methods(scene, release)),
    },
];

const RELEASES: [&str; 2] = ["c968fe2", "b4dcb61"];

/// Somebody who wrote something over a release.
struct User {
    name: &'static str,
    /// What they count on.
    what: &'static str,
    play: fn(&Home<'_, '_>, &[Node]) -> Result<()>,
}

/// Two members and two nodes that are no members yet. All users run, whatever becomes of the others.
fn play(scene: &Scene<'_>, release: &str, users: &[User]) -> Result<()> {
    let home = Home::new(scene, release)?;
    let nodes = scene.fresh(4)?;
    home.succeed("form", "hosts.ini", "sddc.pve.site", &[])?;
    scene.healthy(&nodes[..2])?;
    home.upgrade()?;
    let mut failed = Vec::new();
    for user in users {
        let start = std::time::Instant::now();
        let outcome = (user.play)(&home, &nodes);
        let took = start.elapsed().as_secs_f64();
        match outcome {
            Ok(()) => println!("  {:20} ok     {took:5.1} s  {}", user.name, user.what),
            Err(error) => {
                println!("  {:20} BROKEN {took:5.1} s  {}: {error:#}", user.name, user.what);
                failed.push(user.name);
            }
        }
    }
    // Where one of them is broken, other nodes may be members.
    if !failed.is_empty() {
        bail!("broken for users of {release}: {}", failed.join(", "));
    }
    scene.healthy(&nodes[..3])
}
