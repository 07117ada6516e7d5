//! What the operations that change a node's packages have in common: they affect only that node, and are resumed after a
//! crash.

/// Implements the common items of `Operation` for a request that has the fields `cluster_name` and `own`. The request is
/// stored in the journal, under the name of its kind, before `$run` performs it.
macro_rules! resumable {
    (kind: $kind:expr, target: $target:path, run: $run:expr) => {
        const KIND: &'static str = $kind;
        const RESUMES_AFTER_CRASH: bool = true;

        fn target(&self) -> String {
            $target(&self.own)
        }

        fn audit_entry(&self) -> operation::audit::Entry {
            operation::audit::Entry::for_cluster(&self.cluster_name, vec![self.own.clone()])
        }

        fn run(self, run: &mut operation::Run<'_>) -> anyhow::Result<Self::Output> {
            run.mark(Self::KIND, &serde_json::to_string(&self)?)?;
            $run(run, &self)
        }
    };
}

pub(crate) use resumable;
