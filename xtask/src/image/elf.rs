//! Checks an ELF header for the target architecture and static linking. The image has no dynamic loader.

/// `e_machine` values of the supported architectures.
const X86_64: u16 = 62;
const AARCH64: u16 = 183;
/// The program header type that names the dynamic loader.
const PT_INTERP: u32 = 3;

/// Checks that `program` is a static executable for `target`.
///
/// # Errors
/// Returns the reason, phrased to follow the file name.
pub(super) fn check(program: &[u8], target: super::Target) -> Result<(), String> {
    let malformed = || "is not a 64-bit ELF executable".to_owned();
    let at = |offset: usize, bytes: usize| program.get(offset..offset.checked_add(bytes)?);
    let u16_at = |offset| at(offset, 2).map(|b| u16::from_le_bytes([b[0], b[1]]));
    if at(0, 6) != Some(b"\x7fELF\x02\x01") {
        return Err(malformed());
    }
    let wanted = match target {
        super::Target::X86_64 => X86_64,
        super::Target::Aarch64 => AARCH64,
    };
    let machine = u16_at(18).ok_or_else(malformed)?;
    if machine != wanted {
        return Err(format!("is for ELF machine {machine}, expected {wanted}"));
    }
    let table = at(32, 8).and_then(|b| b.try_into().ok()).map(u64::from_le_bytes);
    let table = table.and_then(|offset| usize::try_from(offset).ok()).ok_or_else(malformed)?;
    let (size, count) = (u16_at(54).ok_or_else(malformed)?, u16_at(56).ok_or_else(malformed)?);
    for number in 0..usize::from(count) {
        let offset = number.checked_mul(usize::from(size)).and_then(|offset| offset.checked_add(table));
        let kind = offset.and_then(|offset| at(offset, 4)).ok_or_else(malformed)?;
        if kind == PT_INTERP.to_le_bytes() {
            return Err("is linked dynamically, but the image has no dynamic loader".to_owned());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::Target;
    use super::*;

    /// An ELF file with one program header of type `kind`.
    fn program(machine: u16, kind: u32) -> Vec<u8> {
        let mut bytes = vec![0; 64 + 56];
        bytes[..6].copy_from_slice(b"\x7fELF\x02\x01");
        bytes[18..20].copy_from_slice(&machine.to_le_bytes());
        bytes[32..40].copy_from_slice(&64u64.to_le_bytes());
        bytes[54..56].copy_from_slice(&56u16.to_le_bytes());
        bytes[56..58].copy_from_slice(&1u16.to_le_bytes());
        bytes[64..68].copy_from_slice(&kind.to_le_bytes());
        bytes
    }

    #[test]
    fn wrong_architecture_and_dynamic_linking_are_detected() {
        assert_eq!(check(&program(AARCH64, 1), Target::Aarch64), Ok(()));
        assert_eq!(check(&program(X86_64, 1), Target::X86_64), Ok(()));
        assert!(check(&program(X86_64, 1), Target::Aarch64).unwrap_err().contains("machine 62"));
        assert!(check(&program(X86_64, PT_INTERP), Target::X86_64).unwrap_err().contains("dynamically"));
        assert!(check(&program(X86_64, 1)[..70], Target::X86_64).is_ok());
        assert!(check(&program(X86_64, 1)[..60], Target::X86_64).is_err(), "the ELF header is truncated");
        assert!(check(b"#!/bin/sh", Target::X86_64).is_err());
    }
}
