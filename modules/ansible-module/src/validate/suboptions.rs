//! Validates suboptions at any depth.

use serde_json::{Map, Value};

use super::secrets::has_suboptions;
use super::{Class, Validator};
use crate::spec::{Opt, Relations};

impl Validator {
    /// Checks the suboptions of every mapping and list of mappings.
    pub(super) fn check_suboptions(&mut self, options: &[Opt], params: &mut Map<String, Value>) {
        for option in options.iter().filter(|option| !option.options.is_empty() && has_suboptions(option)) {
            let Some(value) = params.get_mut(option.name).filter(|value| !value.is_null()) else {
                continue;
            };
            self.context.push(option.name.to_owned());
            let elements = match value {
                Value::Array(items) => items.as_mut_slice(),
                other => std::slice::from_mut(other),
            };
            for element in elements {
                let Value::Object(map) = element else {
                    let msg = format!("value of '{}' must be of type dict or list of dicts", option.name);
                    self.report(Class::SubParameterType, msg);
                    continue;
                };
                self.validate_level(option.options, &Relations::NONE, map);
            }
            self.context.pop();
        }
    }
}
