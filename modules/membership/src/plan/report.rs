//! Formats the plan as human-readable text.

use super::{Action, Plan, Votes};

/// Returns one line per node, followed by the predicted votes for each step and by the notes.
pub fn lines(plan: &Plan) -> Vec<String> {
    let width = plan.decisions.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let mut lines: Vec<String> = plan
        .decisions
        .iter()
        .map(|(name, decision)| {
            format!("{name:width$}  {:6}  {}", action_name(decision.action), decision.reason)
        })
        .collect();
    let mut batch_number = 0;
    for step in &plan.forecast {
        let quorum = match (step.action, step.quorate_meanwhile) {
            ("create", _) => String::new(),
            (_, true) => ", quorate throughout".to_owned(),
            (_, false) => format!(", without quorum until {} is online", step.nodes.join(" or ")),
        };
        let label = match step.action {
            "create" => format!("{} creates the cluster", step.nodes.join(", ")),
            _ => {
                batch_number += 1;
                let verb = if step.nodes.len() == 1 { "joins" } else { "join together" };
                format!("batch {batch_number}: {} {verb}", step.nodes.join(", "))
            }
        };
        lines.push(format!(
            "{label}: {} -> {}{quorum}",
            format_votes(&step.before),
            format_votes(&step.after)
        ));
    }
    lines.extend(plan.notes.iter().map(|note| format!("note: {note}")));
    lines
}

fn format_votes(votes: &Votes) -> String {
    let failures = match votes.tolerated_failures {
        1 => "1 failure".to_owned(),
        count => format!("{count} failures"),
    };
    format!(
        "{} of {} votes, quorum {}, survives {failures}",
        votes.online_votes, votes.expected_votes, votes.quorum
    )
}

fn action_name(action: Action) -> &'static str {
    match action {
        Action::Create => "create",
        Action::Join => "join",
        Action::None => "none",
        Action::Refuse => "refuse",
    }
}
