//! The block ciphers that protect private keys and key stores, in CBC mode with PKCS#7 padding.

use aes::cipher::{Array, BlockCipherDecrypt, BlockCipherEncrypt, BlockSizeUser, KeyInit};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Cipher {
    Aes,
    Des,
    TripleDes,
    Rc2,
}

impl Cipher {
    pub(super) fn decrypt(self, key: &[u8], iv: &[u8], ciphertext: &[u8]) -> Option<Vec<u8>> {
        match (self, key.len()) {
            (Cipher::Des, _) => decrypt_cbc(&des::Des::new_from_slice(key).ok()?, iv, ciphertext),
            (Cipher::Aes, 16) => decrypt_cbc(&aes::Aes128::new_from_slice(key).ok()?, iv, ciphertext),
            (Cipher::Aes, 24) => decrypt_cbc(&aes::Aes192::new_from_slice(key).ok()?, iv, ciphertext),
            (Cipher::Aes, _) => decrypt_cbc(&aes::Aes256::new_from_slice(key).ok()?, iv, ciphertext),
            (Cipher::TripleDes, 16) => decrypt_cbc(&des::TdesEde2::new_from_slice(key).ok()?, iv, ciphertext),
            (Cipher::TripleDes, _) => decrypt_cbc(&des::TdesEde3::new_from_slice(key).ok()?, iv, ciphertext),
            (Cipher::Rc2, _) => decrypt_cbc(&rc2::Rc2::new_with_eff_key_len(key, key.len() * 8), iv, ciphertext),
        }
    }
}

/// Decrypts in CBC mode and removes the PKCS#7 padding.
fn decrypt_cbc<C: BlockCipherDecrypt + BlockSizeUser>(cipher: &C, iv: &[u8], ciphertext: &[u8]) -> Option<Vec<u8>> {
    let size = C::block_size();
    if iv.len() != size || ciphertext.is_empty() || !ciphertext.len().is_multiple_of(size) {
        return None;
    }
    let mut plaintext = Vec::with_capacity(ciphertext.len());
    let mut previous = iv;
    for block in ciphertext.chunks(size) {
        let mut plain = Array::try_from(block).ok()?;
        cipher.decrypt_block(&mut plain);
        plaintext.extend(plain.iter().zip(previous).map(|(byte, mask)| byte ^ mask));
        previous = block;
    }
    let padding = *plaintext.last()?;
    let end = plaintext.len().checked_sub(padding.into())?;
    let is_padding = (1..=size).contains(&padding.into()) && plaintext[end..].iter().all(|byte| *byte == padding);
    plaintext.truncate(end);
    is_padding.then_some(plaintext)
}

/// Encrypts with AES-256-CBC and PKCS#7 padding.
pub(super) fn encrypt_aes_cbc(key: &[u8; 32], iv: &[u8; 16], plain: &[u8]) -> Vec<u8> {
    let cipher = aes::Aes256::new(&Array::from(*key));
    let padding = 16 - plain.len() % 16;
    let padded = [plain, &vec![padding as u8; padding]].concat();
    let (mut ciphertext, mut previous) = (Vec::with_capacity(padded.len()), Array::from(*iv));
    for block in padded.chunks(16) {
        for (mask, byte) in previous.iter_mut().zip(block) {
            *mask ^= byte;
        }
        cipher.encrypt_block(&mut previous);
        ciphertext.extend_from_slice(&previous);
    }
    ciphertext
}
