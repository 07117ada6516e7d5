//! Base64 as PEM and ssh keys use it (RFC 4648), and its form for addresses.

use ::base64::Engine;
use ::base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};

/// Encodes with padding and without line breaks.
pub fn encode(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Decodes, white space apart; `None` when it is no base64.
pub fn decode(text: &str) -> Option<Vec<u8>> {
    let letters: Vec<u8> = text.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    STANDARD.decode(letters).ok()
}

/// Encodes for places where `+`, `/` and `=` are in the way (RFC 4648, section 5, without padding).
pub fn encode_url(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Decodes what `encode_url` wrote; `None` for anything else, also for another text of the same bytes.
pub fn decode_url(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_examples_of_rfc_4648() {
        for (plain, text) in
            [("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foobar", "Zm9vYmFy")]
        {
            assert_eq!(encode(plain.as_bytes()), text);
            assert_eq!(decode(text).unwrap(), plain.as_bytes());
        }
        assert_eq!(decode("Zm 9v\nYmFy\n").unwrap(), b"foobar");
    }

    #[test]
    fn what_is_no_base64_is_none() {
        for text in ["Zg", "Zg=", "Z===", "Z-==", "Zg==Zg=="] {
            assert_eq!(decode(text), None, "{text}");
        }
    }

    /// The last letter has bits that count for nothing: a text of other ones would be a second name of the same bytes.
    #[test]
    fn bytes_have_one_text() {
        assert_eq!(decode_url("Zg").unwrap(), b"f");
        for text in ["Zh", "Zg==", "Z g", "+/+/"] {
            assert_eq!(decode_url(text), None, "{text}");
        }
        assert_eq!(decode("Zh=="), None);
    }

    proptest! {
        #[test]
        fn bytes_survive(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            prop_assert_eq!(decode(&encode(&bytes)).unwrap(), bytes);
        }
    }
}
