//! What tools print: lines, tables, JSON and progress.

pub(crate) mod advice;
pub(crate) mod events;
pub(crate) mod json;
pub(crate) mod listing;
pub(crate) mod screen;
pub(crate) mod table;
