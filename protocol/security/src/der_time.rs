//! The UTCTime and GeneralizedTime encodings used in certificates.

use chrono::{DateTime, Datelike, NaiveDate, Timelike};

use crate::der::{Element, element};

/// The last second of the year 9999, which in a certificate means no expiry.
const NO_EXPIRY_SECONDS: i64 = 253_402_300_799;

/// Parses `YYMMDDhhmmssZ` or `YYYYMMDDhhmmssZ` into seconds since 1970.
pub(crate) fn read_time(element: Element<'_>) -> Option<i64> {
    let text = std::str::from_utf8(element.content).ok()?.strip_suffix('Z')?;
    let (year_digits, century) = match element.tag {
        0x17 => (2, 1900),
        0x18 => (4, 0),
        _ => return None,
    };
    if !text.bytes().all(|byte| byte.is_ascii_digit()) || text.len() < year_digits + 8 {
        return None;
    }
    let mut year = century + text[..year_digits].parse::<i32>().ok()?;
    if element.tag == 0x17 && year < 1950 {
        year += 100;
    }
    let pair = |index: usize| -> Option<u32> {
        text.get(year_digits + 2 * index..year_digits + 2 * index + 2).map_or(Some(0), |pair| pair.parse().ok())
    };
    let minute = NaiveDate::from_ymd_opt(year, pair(0)?, pair(1)?)?.and_hms_opt(pair(2)?, pair(3)?, 0)?;
    // Add the seconds separately, because a leap second is written as second 60.
    Some(minute.and_utc().timestamp() + i64::from(pair(4)?))
}

/// Encodes seconds since 1970, with a two-digit year through 2049 as X.509 requires.
pub(crate) fn write_time(seconds: i64) -> Vec<u8> {
    let time = DateTime::from_timestamp(seconds.min(NO_EXPIRY_SECONDS), 0).unwrap_or_default();
    let (year, month, day) = (time.year(), time.month(), time.day());
    let rest = format!("{month:02}{day:02}{:02}{:02}{:02}Z", time.hour(), time.minute(), time.second());
    if (1950..2050).contains(&year) {
        element(0x17, &[format!("{:02}{rest}", year % 100).as_bytes()])
    } else {
        element(0x18, &[format!("{year:04}{rest}").as_bytes()])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::der::Reader;

    #[test]
    fn utc_time_and_generalized_time_round_trip() {
        let read = |tag, text: &str| read_time(Element { tag, content: text.as_bytes(), der: &[] });
        assert_eq!(read(0x17, "700101000000Z"), Some(0));
        assert_eq!(read(0x17, "491231235959Z"), Some(2_524_607_999));
        assert_eq!(read(0x17, "500101000000Z"), Some(-631_152_000));
        assert_eq!(read(0x18, "20240229120000Z"), Some(1_709_208_000));
        assert_eq!(read(0x18, "99991231235959Z"), Some(253_402_300_799));
        for seconds in [0, -1, 951_782_400, 2_524_607_999, 2_524_608_000, 253_402_300_799] {
            let written = write_time(seconds);
            assert_eq!(Reader::new(&written).next_element().and_then(read_time), Some(seconds));
        }
        assert_eq!(&write_time(1_709_208_000)[2..], b"240229120000Z");
        for wrong in ["", "Z", "7001010000", "70010100000Ä", "7001Z"] {
            assert_eq!(read(0x17, wrong), None, "{wrong}");
        }
    }
}
