//! The `Spec` of a module and the parts of it other than options: attributes and references.
//!
//! These types are plain data. Rendering and argument validation are implemented elsewhere.

use crate::spec::{Opt, Relations};

/// The level at which a module supports a feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    /// Fully supported.
    Full,
    /// Partially supported, as described in the attribute's details.
    Partial,
    /// Not supported.
    None,
}

impl Support {
    /// Returns the keyword used in Ansible's documentation.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Support::Full => "full",
            Support::Partial => "partial",
            Support::None => "none",
        }
    }
}

/// A documented module attribute other than `check_mode`, `diff_mode` and `platform`.
#[derive(Clone, Copy, Debug)]
pub struct Attribute {
    /// The attribute's name, such as `async` or `action`.
    pub name: &'static str,
    /// An explanation of the attribute.
    pub description: &'static str,
    /// The level of support.
    pub support: Support,
    /// Additional information for users.
    pub details: &'static [&'static str],
}

/// A reference to related documentation.
#[derive(Clone, Copy, Debug)]
pub enum SeeAlso {
    /// Another module: its fully qualified name and a description.
    Module(&'static str, &'static str),
    /// A web page: its title, URL and description.
    Link(&'static str, &'static str, &'static str),
}

/// The complete description of a module: its options, capabilities and documentation.
#[derive(Clone, Copy, Debug)]
pub struct Spec {
    /// The module's name without its collection.
    pub name: &'static str,
    /// A former name of the module that is still accepted.
    pub former_name: Option<&'static str>,
    /// Whether the module is meant only for the collection's own roles, and not for users' playbooks.
    pub is_internal: bool,
    /// A one-line summary without a full stop.
    pub short_description: &'static str,
    /// The description in Ansible's markup, with one paragraph per entry.
    pub description: &'static [&'static str],
    /// The options that the module accepts.
    pub options: &'static [Opt],
    /// The constraints between options.
    pub relations: Relations,
    /// Whether the module supports check mode. If not, it is skipped in check mode, like Ansible's own modules.
    pub supports_check_mode: bool,
    /// Additional information for users about check mode.
    pub check_mode_details: &'static [&'static str],
    /// Whether the module returns a diff.
    pub supports_diff: bool,
    /// The supported platforms, such as `debian`.
    pub platforms: &'static str,
    /// Additional attributes to document.
    pub attributes: &'static [Attribute],
    /// Example tasks or plays, as YAML. An internal module has none.
    pub examples: &'static str,

    /// The entries of the documentation's "Notes" section.
    pub notes: &'static [&'static str],
    /// References to related documentation.
    pub seealso: &'static [SeeAlso],
    /// The requirements that the host must meet.
    pub requirements: &'static [&'static str],

    /// The collection version that added the module.
    pub version_added: &'static str,
}

impl Spec {
    /// Creates a spec without options. Set the remaining fields with `Spec { options: &[…], ..Spec::new(…) }`.
    #[must_use]
    pub const fn new(
        name: &'static str,
        short_description: &'static str,
        description: &'static [&'static str],
    ) -> Spec {
        Spec {
            name,
            former_name: None,
            is_internal: false,
            short_description,
            description,
            options: &[],
            relations: Relations::NONE,
            supports_check_mode: false,
            check_mode_details: &[],
            supports_diff: false,
            platforms: "debian",
            attributes: &[],
            examples: "",

            notes: &[],
            seealso: &[],
            requirements: &[],

            version_added: "0.1.0",
        }
    }

    /// Returns the one-line summary shown in module lists.
    #[must_use]
    pub fn summary(&self) -> String {
        format!("{}{}", if self.is_internal { "Internal: " } else { "" }, self.short_description)
    }

    /// Removes the fields that only appear in documentation files, unless the `docs` feature is enabled. Otherwise
    /// examples and notes would be copied to every host needlessly.
    #[must_use]
    pub const fn strip_docs(self) -> Spec {
        if cfg!(feature = "docs") {
            return self;
        }
        Spec {
            check_mode_details: &[],
            attributes: &[],
            examples: "",

            notes: &[],
            seealso: &[],
            requirements: &[],

            ..self
        }
    }
}
