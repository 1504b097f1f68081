//! Files: reads and writes the files that operators bring.

pub mod access;
pub mod file_version;
pub mod save;
pub mod text_file;
