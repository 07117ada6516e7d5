//! Parsing of lists as users write them on the command line, where one element may hold several values separated by
//! commas and spaces.

/// Splits the elements at commas, trims the values, and drops empty values and duplicates. The order is preserved.
pub fn split(elements: &[String]) -> Vec<String> {
    split_with(elements, |value| value)
}

/// Like [`split`], but first passes each value through `resolve`.
pub fn split_with<'a>(elements: &'a [String], resolve: impl Fn(&'a str) -> &'a str) -> Vec<String> {
    let mut values: Vec<String> = Vec::new();
    let trimmed = elements.iter().flat_map(|text| text.split(',')).map(str::trim);
    for value in trimmed.filter(|value| !value.is_empty()).map(resolve) {
        if !values.iter().any(|existing| existing == value) {
            values.push(value.to_owned());
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spaces_empty_values_and_duplicates_are_dropped() {
        assert_eq!(split(&["b, a,".into(), "".into(), " b".into(), "c".into()]), ["b", "a", "c"]);
    }
}
