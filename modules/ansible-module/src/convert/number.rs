//! Converts values to integers and floats, parsing strings as Python's `decimal.Decimal` and `float` do.

use serde_json::{Number, Value};

use crate::python::strip;

/// Converts a value to a 64-bit integer. `"7"`, `" 7.0 "`, `"7e3"` and `7.0` are accepted, but `"7.5"` is not.
pub fn int(value: &Value) -> Option<Value> {
    match value {
        Value::Bool(flag) => Some(Value::from(u8::from(*flag))),
        Value::Number(number) if !number.is_f64() => Some(value.clone()),
        Value::Number(number) => int_from_float(number.as_f64()?),
        Value::String(text) => parse_int(text),
        _ => None,
    }
}

/// Converts a value to a finite float. JSON cannot represent infinity or NaN.
pub fn float(value: &Value) -> Option<Value> {
    let float = match value {
        Value::Bool(flag) => f64::from(u8::from(*flag)),
        Value::Number(number) => number.as_f64()?,
        Value::String(text) => parse_float(text)?,
        _ => return None,
    };
    Number::from_f64(float).map(Value::Number)
}

fn int_from_float(float: f64) -> Option<Value> {
    // 2^63 and 2^64 are exactly representable as floats, so these comparisons are exact.
    if float.fract() != 0.0 {
        None
    } else if (-9_223_372_036_854_775_808.0..9_223_372_036_854_775_808.0).contains(&float) {
        Some(Value::from(float as i64))
    } else if (0.0..18_446_744_073_709_551_616.0).contains(&float) {
        Some(Value::from(float as u64))
    } else {
        None
    }
}

/// Parses the syntax that `Decimal` accepts: a sign, digits, one decimal point and an exponent, with underscores
/// anywhere. The value must be an integer, but it need not be written as one.
fn parse_int(text: &str) -> Option<Value> {
    let normalised: String = strip(text).chars().filter(|c| *c != '_').collect();
    let (is_negative, rest) = match normalised.as_bytes().first()? {
        b'-' => (true, &normalised[1..]),
        b'+' => (false, &normalised[1..]),
        _ => (false, normalised.as_str()),
    };
    let (mantissa, exponent) = match rest.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, parse_exponent(exponent)?),
        None => (rest, 0),
    };
    let (integer_part, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if integer_part.is_empty() && fraction.is_empty()
        || !integer_part.bytes().chain(fraction.bytes()).all(|b| b.is_ascii_digit())
    {
        return None;
    }
    let digits = format!("{integer_part}{fraction}");
    let digits = digits.trim_start_matches('0');
    let significant = digits.trim_end_matches('0');
    let zeros = i64::try_from(digits.len() - significant.len()).ok()?;
    let shift = exponent.checked_sub(i64::try_from(fraction.len()).ok()?)?.checked_add(zeros)?;
    if significant.is_empty() {
        return Some(Value::from(0));
    }
    // A 64-bit integer has at most 20 digits.
    let zeros = usize::try_from(shift).ok().filter(|zeros| significant.len() + zeros <= 20)?;
    let integer: i128 = format!("{significant}{}", "0".repeat(zeros)).parse().ok()?;
    let integer = if is_negative { -integer } else { integer };
    i64::try_from(integer).map(Value::from).or_else(|_| u64::try_from(integer).map(Value::from)).ok()
}

fn parse_exponent(text: &str) -> Option<i64> {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    text.parse().ok()
}

/// Parses the syntax that `float` accepts, except for infinities. Underscores are allowed only between digits.
fn parse_float(text: &str) -> Option<f64> {
    // Python has a fast path for ASCII strings, which does not treat the information separators as white space.
    let text = if text.is_ascii() {
        text.trim_matches([' ', '\t', '\n', '\x0b', '\x0c', '\r'])
    } else {
        strip(text)
    };
    let bytes = text.as_bytes();
    for (index, byte) in bytes.iter().enumerate() {
        let is_digit =
            |index: Option<usize>| index.and_then(|index| bytes.get(index)).is_some_and(u8::is_ascii_digit);
        match byte {
            b'_' if is_digit(index.checked_sub(1)) && is_digit(Some(index + 1)) => {}
            b'0'..=b'9' | b'.' | b'+' | b'-' | b'e' | b'E' => {}
            _ => return None,
        }
    }
    text.replace('_', "").parse().ok().filter(|float: &f64| float.is_finite())
}
