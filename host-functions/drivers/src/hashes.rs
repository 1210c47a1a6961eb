//! Hashes of passwords, in the formats that servers store.
//!
//! A stored hash comes from a guest, so its cost is capped before any work is done.

use argon2::{Algorithm, Argon2, Params, Version};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use hmac::{Hmac, KeyInit as _, Mac as _};
use host_access::HashScheme;
use host_base::error::HostCallError;
use md5::Md5;
use sha1::Sha1;
use sha2::{Digest, Sha256, Sha512};
use zeroize::Zeroizing;

/// Maximum size of a password and of a stored hash, in bytes.
const MAX_BYTES: usize = 1_024;

/// Maximum number of rounds of PBKDF2 and SHA-crypt.
const MAX_ROUNDS: u32 = 1_000_000;

const MAX_BCRYPT_COST: u32 = 14;

/// bcrypt ignores further bytes.
const MAX_BCRYPT_PASSWORD_BYTES: usize = 72;

/// Maximum memory of Argon2 in KiB, and its maximum number of passes.
const MAX_ARGON2_COST: (u32, u32) = (256 << 10, 10);

/// Digits of the Base64 of crypt(3).
const CRYPT_DIGITS: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/// Order in which each scheme of crypt(3) writes the bytes of its digest.
const MD5_ORDER: [usize; 16] = [0, 6, 12, 1, 7, 13, 2, 8, 14, 3, 9, 15, 4, 10, 5, 11];
const SHA256_ORDER: [usize; 32] = [
    0, 10, 20, 21, 1, 11, 12, 22, 2, 3, 13, 23, 24, 4, 14, 15, 25, 5, 6, 16, 26, 27, 7, 17, 18, 28,
    8, 9, 19, 29, 31, 30,
];
const SHA512_ORDER: [usize; 64] = [
    0, 21, 42, 22, 43, 1, 44, 2, 23, 3, 24, 45, 25, 46, 4, 47, 5, 26, 6, 27, 48, 28, 49, 7, 50, 8,
    29, 9, 30, 51, 31, 52, 10, 53, 11, 32, 12, 33, 54, 34, 55, 13, 56, 14, 35, 15, 36, 57, 37, 58,
    16, 59, 17, 38, 18, 39, 60, 40, 61, 19, 62, 20, 41, 63,
];

/// Returns the scheme that a stored hash claims to have.
pub fn scheme_of(stored: &[u8]) -> Option<HashScheme> {
    let prefixes = [
        ("SCRAM-SHA-256$", HashScheme::ScramSha256),
        ("*", HashScheme::MysqlNative),
        ("$A$", HashScheme::MysqlCachingSha2),
        ("$2", HashScheme::Bcrypt),
        ("$6$", HashScheme::Sha512Crypt),
        ("$argon2", HashScheme::Argon2),
        ("$apr1$", HashScheme::Apr1),
    ];
    let found = prefixes.into_iter().find(|(prefix, _)| stored.starts_with(prefix.as_bytes()));
    if stored.len() <= MAX_BYTES { found.map(|(_, scheme)| scheme) } else { None }
}

/// Hashes `password` with a new salt, and the cost that the scheme's own tools use.
pub fn hash(scheme: HashScheme, password: &[u8]) -> Result<Zeroizing<Vec<u8>>, HostCallError> {
    let mut random = [0; 21];
    rustix::rand::getrandom(&mut random[..], rustix::rand::GetRandomFlags::empty())
        .map_err(|errno| HostCallError::system(errno, "making a salt"))?;
    let digits = |count: usize| -> String {
        random[..count]
            .iter()
            .map(|byte| char::from(CRYPT_DIGITS[usize::from(byte & 63)]))
            .collect()
    };
    let salt = &random[..16];
    let settings = match scheme {
        HashScheme::ScramSha256 => format!("SCRAM-SHA-256$4096:{}$", STANDARD.encode(salt)),
        HashScheme::MysqlNative => String::new(),
        HashScheme::MysqlCachingSha2 => format!("$A$005${}", digits(20)),
        // The last digit of the salt has only two bits.
        HashScheme::Bcrypt => format!("$2b$12${}.", digits(21)),
        HashScheme::Sha512Crypt => format!("$6${}$", digits(16)),
        HashScheme::Argon2 => {
            format!(
                "$argon2id$v=19$m=19456,t=2,p=1${}${}",
                STANDARD_NO_PAD.encode(salt),
                "A".repeat(43)
            )
        }
        HashScheme::Apr1 => format!("$apr1${}$", digits(8)),
    };
    let hash = hash_like(scheme, password, settings.as_bytes())?;
    hash.map(Zeroizing::new).ok_or_else(|| HostCallError::Other("cannot hash the secret".into()))
}

/// Returns true if `stored` is a hash of `password`.
pub fn matches(scheme: HashScheme, password: &[u8], stored: &[u8]) -> Result<bool, HostCallError> {
    // The time of a comparison of digests says nothing about the hash.
    let hash = hash_like(scheme, password, stored)?;
    Ok(hash.is_some_and(|hash| Sha256::digest(hash) == Sha256::digest(stored)))
}

/// Hashes `password` with the salt and cost of `model`. Returns `None` if `model` is malformed.
fn hash_like(
    scheme: HashScheme,
    password: &[u8],
    model: &[u8],
) -> Result<Option<Vec<u8>>, HostCallError> {
    let limit = if scheme == HashScheme::Bcrypt { MAX_BCRYPT_PASSWORD_BYTES } else { MAX_BYTES };
    if password.len() > limit || password.is_empty() || password.contains(&0) {
        return Err(HostCallError::invalid(format!(
            "a password for `{}` must have 1 to {limit} bytes, and no NUL",
            scheme.as_str()
        )));
    }
    let text = str::from_utf8(model).unwrap_or_default();
    let hash = match scheme {
        HashScheme::ScramSha256 => scram(password, text),
        HashScheme::MysqlNative => {
            Some(Ok(format!("*{}", hex::encode_upper(Sha1::digest(Sha1::digest(password)))).into()))
        }
        HashScheme::MysqlCachingSha2 => caching_sha2(password, model),
        HashScheme::Bcrypt => bcrypt(password, text),
        HashScheme::Sha512Crypt => sha512_crypt(password, text),
        HashScheme::Argon2 => argon2(password, text),
        HashScheme::Apr1 => apr1(password, text).map(Ok),
    };
    hash.transpose().map_err(|CostTooHigh| {
        HostCallError::TooLarge("the cost of the stored hash is too high".to_owned())
    })
}

struct CostTooHigh;

/// A hash, or `None` for a malformed model.
type Hashed = Option<Result<Vec<u8>, CostTooHigh>>;

/// RFC 5802 and RFC 7677, in the format of PostgreSQL.
fn scram(password: &[u8], model: &str) -> Hashed {
    let (rounds, salt_text) = model.split('$').nth(1)?.split_once(':')?;
    let rounds = rounds.parse::<u32>().ok()?;
    let salt = STANDARD.decode(salt_text).ok()?;
    if rounds > MAX_ROUNDS {
        return Some(Err(CostTooHigh));
    }
    // PostgreSQL takes a password as it is if SASLprep rejects it.
    let prepared = str::from_utf8(password).ok().and_then(|text| stringprep::saslprep(text).ok());
    let password =
        prepared.as_deref().filter(|prepared| !prepared.is_empty()).map_or(password, str::as_bytes);
    let hmac = |key: &[u8], data: &[u8]| {
        Some(Hmac::<Sha256>::new_from_slice(key).ok()?.chain_update(data).finalize().into_bytes())
    };
    let salted = Zeroizing::new(pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(password, &salt, rounds));
    let stored_key = STANDARD.encode(Sha256::digest(hmac(&*salted, b"Client Key")?));
    let server_key = STANDARD.encode(hmac(&*salted, b"Server Key")?);
    Some(Ok(format!("SCRAM-SHA-256${rounds}:{salt_text}${stored_key}:{server_key}").into()))
}

/// `$A$`, thousands of rounds in three hex digits, `$`, 20 bytes of salt, and SHA-256-crypt.
fn caching_sha2(password: &[u8], model: &[u8]) -> Hashed {
    let settings = model.get(..27)?;
    let rounds = u32::from_str_radix(str::from_utf8(&settings[3..6]).ok()?, 16).ok()? * 1_000;
    let digest = || sha_crypt::<Sha256>(password, &settings[7..], rounds);
    let hash = || [settings, crypt_base64(&digest(), &SHA256_ORDER).as_bytes()].concat();
    Some((rounds <= MAX_ROUNDS).then(hash).ok_or(CostTooHigh))
}

fn bcrypt(password: &[u8], model: &str) -> Hashed {
    let settings = model.get(..29)?;
    let cost = model.get(4..6)?.parse::<u32>().ok()?;
    if cost > MAX_BCRYPT_COST {
        return Some(Err(CostTooHigh));
    }
    let salt = bcrypt::BASE_64.decode(settings.get(7..)?).ok()?.try_into().ok()?;
    let hash = bcrypt::hash_with_salt(password, cost, salt).ok()?.to_string();
    Some(Ok(format!("{settings}{}", hash.get(29..)?).into()))
}

fn sha512_crypt(password: &[u8], model: &str) -> Hashed {
    let settings = model.rsplit_once('$')?.0;
    let (rounds, salt) = match settings.strip_prefix("$6$rounds=") {
        Some(rest) => {
            rest.split_once('$').and_then(|(count, salt)| Some((count.parse().ok()?, salt)))?
        }
        None => (5_000, settings.strip_prefix("$6$")?),
    };
    let digest = || sha_crypt::<Sha512>(password, salt.as_bytes(), rounds);
    let hash = || format!("{settings}${}", crypt_base64(&digest(), &SHA512_ORDER)).into();
    Some((rounds <= MAX_ROUNDS).then(hash).ok_or(CostTooHigh))
}

/// `$ALGORITHM$v=19$m=KIB,t=PASSES,p=LANES$SALT$HASH`.
fn argon2(password: &[u8], model: &str) -> Hashed {
    let (settings, old) = model.rsplit_once('$')?;
    let ["", algorithm, "v=19", costs, salt] = settings.split('$').collect::<Vec<_>>()[..] else {
        return None;
    };
    let cost = |name: &str| {
        costs.split(',').find_map(|field| field.strip_prefix(name)?.parse::<u32>().ok())
    };
    let memory = cost("m=")?;
    let passes = cost("t=")?;
    let lanes = cost("p=")?;
    if memory > MAX_ARGON2_COST.0 || passes > MAX_ARGON2_COST.1 || lanes > 64 {
        return Some(Err(CostTooHigh));
    }
    // A short hash would answer for many passwords at once.
    let mut hash = STANDARD_NO_PAD.decode(old).ok().filter(|hash| hash.len() >= 16)?;
    let params = Params::new(memory, passes, lanes, Some(hash.len())).ok()?;
    Argon2::new(Algorithm::new(algorithm).ok()?, Version::V0x13, params)
        .hash_password_into(password, &STANDARD_NO_PAD.decode(salt).ok()?, &mut hash)
        .ok()?;
    Some(Ok(format!("{settings}${}", STANDARD_NO_PAD.encode(hash)).into()))
}

/// MD5-crypt with Apache's prefix.
fn apr1(password: &[u8], model: &str) -> Option<Vec<u8>> {
    let salt = model.strip_prefix("$apr1$")?.split_once('$')?.0;
    let other = digest_of::<Md5>(&[password, salt.as_bytes(), password]);
    let other = cycled(&other, password.len());
    let mut pieces = vec![password, b"$apr1$", salt.as_bytes(), &other];
    pieces
        .extend(bits(password.len()).map(|is_set| if is_set { &[0][..] } else { &password[..1] }));
    let digest = stretch::<Md5>(digest_of::<Md5>(&pieces), password, salt.as_bytes(), 1_000);
    Some(format!("$apr1${salt}${}", crypt_base64(&digest, &MD5_ORDER)).into())
}

/// "Unix crypt using SHA-256 and SHA-512" by Ulrich Drepper. Libraries cut the salt at 16 bytes,
/// and MySQL has 20.
fn sha_crypt<D: Digest>(password: &[u8], salt: &[u8], rounds: u32) -> Vec<u8> {
    let other = digest_of::<D>(&[password, salt, password]);
    let long_other = cycled(&other, password.len());
    let mut pieces = vec![password, salt, &long_other];
    pieces.extend(bits(password.len()).map(|is_set| if is_set { &other[..] } else { password }));
    let first = digest_of::<D>(&pieces);
    let of_password = cycled(&digest_of::<D>(&vec![password; password.len()]), password.len());
    let of_salt = cycled(&digest_of::<D>(&vec![salt; 16 + usize::from(first[0])]), salt.len());
    stretch::<D>(first, &of_password, &of_salt, rounds)
}

/// The rounds that MD5-crypt and SHA-crypt share.
fn stretch<D: Digest>(first: Vec<u8>, password: &[u8], salt: &[u8], rounds: u32) -> Vec<u8> {
    (0..rounds).fold(first, |last, round| {
        let (start, end) =
            if round % 2 == 1 { (password, &last[..]) } else { (&last[..], password) };
        let salt = if round % 3 == 0 { &[] } else { salt };
        digest_of::<D>(&[start, salt, if round % 7 == 0 { &[] } else { password }, end])
    })
}

fn digest_of<D: Digest>(pieces: &[&[u8]]) -> Vec<u8> {
    pieces.iter().fold(D::new(), |digest, piece| digest.chain_update(piece)).finalize().to_vec()
}

fn cycled(bytes: &[u8], length: usize) -> Vec<u8> {
    bytes.iter().copied().cycle().take(length).collect()
}

/// Returns the bits of `number`, from the lowest to the highest that is set.
fn bits(number: usize) -> impl Iterator<Item = bool> {
    (0..usize::BITS - number.leading_zeros()).map(move |bit| number >> bit & 1 == 1)
}

fn crypt_base64(digest: &[u8], order: &[usize]) -> String {
    let digits = |group: &[usize]| {
        let number = group.iter().fold(0, |number, at| number << 8 | usize::from(digest[*at]));
        (0..=group.len()).map(move |digit| char::from(CRYPT_DIGITS[number >> (6 * digit) & 63]))
    };
    order.chunks(3).flat_map(digits).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_hash_of(password: &str, stored: &[u8]) -> bool {
        matches(scheme_of(stored).unwrap(), password.as_bytes(), stored).unwrap()
    }

    /// Hashes by OpenSSL, libxcrypt, Python's `hashlib`, and the authors of Argon2.
    #[test]
    fn hashes_of_other_programs_match() {
        for (password, stored) in [
            ("a long password with more than 16 bytes", "$apr1$abcdefgh$g8cRfRw4Mz.IQF8JtiRWf1"),
            (
                "a long password with more than 16 bytes",
                "$6$saltsalt$oCaDHAE3QRWfFr60TznJOVreDztUgt9Buf.O8y/OZs9RnTlRQJp6J3CjYymSSiUthtKf8PcwQ84LSBOLVSUFT/",
            ),
            (
                "pass",
                "$6$rounds=1000$s$2jA.Id.94UWVL2BjTZoHGz5RUgjnp/jKbPIxsjqtYbJrcwwR8.3lEs7bJ4QShbDAoVdF8Cf9pbiBAAmT2EO9D/",
            ),
            ("pass", "$2y$04$abcdefghijklmnopqrstuufznL8bkzdtHwLhca4To/v9Lo9bA7fR6"),
            ("pass", "*196BDEDE2AE4F84CA44C47D54D78478C7E2BD7B7"),
            (
                "pass\u{a0}word",
                "SCRAM-SHA-256$4096:c2FsdA==$/VFSCklFDQMIo+exYmLdEPsSi9yN60M+BsTFBuOX7s4=:O1XRXy7LuQhank+zttKPi739dMydGFFMlgB32kSUrEE=",
            ),
            (
                "password",
                "$argon2i$v=19$m=256,t=2,p=1$c29tZXNhbHQ$iekCn0Y3spW+sCcFanM2xBT63UP2sghkUoHLIUpWRS8",
            ),
        ] {
            assert!(is_hash_of(password, stored.as_bytes()), "{stored}");
            assert!(!is_hash_of(&password[1..], stored.as_bytes()), "{stored}");
        }
    }

    /// The example of hashcat for its mode 7401, whose salt is not text.
    #[test]
    fn hash_of_mysql_matches() {
        let salt = hex::decode("F9CC98CE08892924F50A213B6BC571A2C11778C5").unwrap();
        let stored =
            [b"$A$005$", &salt[..], b"bTy95Y99eAME1dwEkHOA1ndHGBWz.1bxSSRkuTXFGV/"].concat();
        assert!(is_hash_of("hashcat", &stored));
    }

    #[test]
    fn new_hashes_match_only_their_password() {
        // bcrypt and Argon2 take seconds without optimisation, so each is compared once.
        for scheme in HashScheme::ALL {
            let stored = hash(scheme, b"correct horse").unwrap();
            assert_eq!(scheme_of(&stored), Some(scheme));
            assert!(is_hash_of("correct horse", &stored), "{scheme:?}");
        }
        assert!(hash(HashScheme::Bcrypt, &[b'x'; 73]).is_err());
        assert_ne!(hash(HashScheme::Apr1, b"a").unwrap(), hash(HashScheme::Apr1, b"a").unwrap());
    }

    #[test]
    fn hostile_hashes_are_cheap() {
        for costly in [
            "SCRAM-SHA-256$4000000000:AAAA$a:b",
            "$6$rounds=999999999$a$b",
            "$2b$31$abcdefghijklmnopqrstu.",
            "$argon2id$v=19$m=4000000,t=2,p=1$c29tZXNhbHQ$AAAA",
            "$A$FFF$01234567890123456789",
        ] {
            let found = matches(scheme_of(costly.as_bytes()).unwrap(), b"a", costly.as_bytes());
            assert!(matches!(found, Err(HostCallError::TooLarge(_))), "{costly}");
        }
        for malformed in
            ["*", "$2", "$2b$04$é", "$6$", "$A$", "$apr1$", "$argon2$", "SCRAM-SHA-256$"]
        {
            assert!(!is_hash_of("a", malformed.as_bytes()), "{malformed}");
        }
    }
}
