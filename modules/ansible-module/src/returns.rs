//! The trait behind `#[derive(Returns)]`, which defines a module's result as the fields of a struct.

use result_docs::{Documented, Field};
use serde::Serialize;

/// A struct whose fields are the result of a module, or a part of it.
///
/// ```
/// use ansible_module::Returns;
///
/// #[derive(Returns)]
/// struct Output {
///     /// The path of the file, or C(null) if there is none.
///     #[result(sample = "/etc/hosts")]
///     path: Option<String>,
///     /// The reasons for the refusal.
///     #[result(returned = "on refusal")]
///     refusals: Option<Vec<String>>,
/// }
///
/// let output = Output { path: None, refusals: None };
/// assert_eq!(serde_json::json!(output), serde_json::json!({"path": null}));
/// ```
///
/// The field name becomes the key, and the doc comment becomes its description. `None` is returned as null, unless the
/// field has `returned`: then its key is omitted. A field that can be either null or absent is an `Option<Option<T>>`.
///
/// Fields take the attributes of [`Documented`], and `flatten`, which returns the fields of another struct in its place.
/// The struct itself takes `#[result(shared = TYPE)]` and `#[result(returned = "…")]`: see the items below.
pub trait Returns: Documented + Serialize {
    /// The fields that code shared by many modules adds to the result.
    type Shared: Documented + Serialize;

    /// When the shared fields are returned, if not always.
    const SHARED_RETURNED: Option<&'static str> = None;
}

impl Returns for () {
    type Shared = ();
}

/// Returns the documentation of everything that a module with this result returns.
pub(crate) fn documentation<R: Returns>() -> Vec<Field> {
    let description = &["A one-sentence summary of what was found or done."];
    let msg = Field { name: Some("msg"), description, ..Field::of::<String>() };
    vec![msg, Field::of::<R>(), Field { returned: R::SHARED_RETURNED, ..Field::of::<R::Shared>() }]
}
