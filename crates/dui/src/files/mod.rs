//! Files: reads and writes the files that operators bring.

pub mod access;
pub mod keys;
pub mod managers_key;
pub mod save;
pub mod text_file;
pub mod token;
