//! Lists as people write them: on the command line, one element holds several with commas and blanks between them.

/// Each word once, in its order.
pub fn split(written: &[String]) -> Vec<String> {
    split_as(written, |word| word)
}

/// The same, with each word replaced by what it stands for.
pub fn split_as<'a>(written: &'a [String], meaning: impl Fn(&'a str) -> &'a str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    let all = written.iter().flat_map(|text| text.split(',')).map(str::trim);
    for word in all.filter(|word| !word.is_empty()).map(meaning) {
        if !words.iter().any(|known| known == word) {
            words.push(word.to_owned());
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blanks_and_repetitions_go() {
        assert_eq!(split(&["b, a,".into(), "".into(), " b".into(), "c".into()]), ["b", "a", "c"]);
    }
}
