//! All tests in one program, so that slow ones fill each other's pauses, and share the lab of the process.

mod compare;
mod docs;
mod layers;
mod locks;
mod service;
mod verify;
