//! Reports several clusters with the same name as the cause of all findings that compare their members.

use std::collections::BTreeSet;

use formats::finding::Severity;
use repair::recovery::{Diagnosis, separate_clusters};

use super::Problem;
use crate::ignoring::CLUSTER_WIDE_CHECKS;

/// Puts the diagnosis of separate clusters first, if there is one. The findings that it explains become its
/// consequences, because their remedies assume a single cluster.
pub fn report_separate_clusters(problems: &mut Vec<Problem>, diagnosis: &Diagnosis) {
    let Some(found) = diagnosis.diagnoses.iter().find(|problem| problem.id == separate_clusters::ID) else {
        return;
    };
    let is_explained = |problem: &mut Problem| CLUSTER_WIDE_CHECKS.contains(&problem.id.as_str());
    let mut consequences = Vec::new();
    for mut effect in problems.extract_if(.., is_explained) {
        let indirect = std::mem::take(&mut effect.consequences);
        consequences.push(effect);
        consequences.extend(indirect);
    }
    let cause = Problem {
        id: found.id.to_owned(),
        severity: Severity::Error,
        finding: found.finding.clone(),
        hint: found.remedy(),
        seen_by: Vec::new(),
        consequences,
        attributed_to: BTreeSet::new(),
    };
    problems.insert(0, cause);
}
