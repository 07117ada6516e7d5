//! Base64 (RFC 4648) as used in PEM files and SSH keys, and its URL-safe variant.

use ::base64::Engine;
use ::base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};

/// Encodes with padding and without line breaks.
pub fn encode(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Decodes `text`, ignoring whitespace. Returns `None` if it is not valid Base64.
pub fn decode(text: &str) -> Option<Vec<u8>> {
    let stripped: Vec<u8> = text.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    STANDARD.decode(stripped).ok()
}

/// Encodes with the URL-safe alphabet and no padding (RFC 4648, section 5), for places where `+`, `/` and `=` are not
/// allowed.
pub fn encode_url(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Decodes the output of `encode_url`. Returns `None` for any other input, including a non-canonical encoding of the
/// same bytes.
pub fn decode_url(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn matches_the_rfc_4648_test_vectors() {
        for (decoded, text) in
            [("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foobar", "Zm9vYmFy")]
        {
            assert_eq!(encode(decoded.as_bytes()), text);
            assert_eq!(decode(text).unwrap(), decoded.as_bytes());
        }
        assert_eq!(decode("Zm 9v\nYmFy\n").unwrap(), b"foobar");
    }

    #[test]
    fn invalid_input_is_rejected() {
        for text in ["Zg", "Zg=", "Z===", "Z-==", "Zg==Zg=="] {
            assert_eq!(decode(text), None, "{text}");
        }
    }

    /// The last character contains unused bits. If they were allowed to be non-zero, the same bytes would have several
    /// encodings.
    #[test]
    fn only_the_canonical_encoding_is_accepted() {
        assert_eq!(decode_url("Zg").unwrap(), b"f");
        for text in ["Zh", "Zg==", "Z g", "+/+/"] {
            assert_eq!(decode_url(text), None, "{text}");
        }
        assert_eq!(decode("Zh=="), None);
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_round_trip(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            prop_assert_eq!(decode(&encode(&bytes)).unwrap(), bytes);
        }
    }
}
