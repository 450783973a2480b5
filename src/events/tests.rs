//! The stream on real files.
