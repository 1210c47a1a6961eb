//! A safeguard never leaves the node worse off than no safeguard would. The judge is a login, a request or the bytes.

mod access;
mod guards;
mod networks;
mod published_ports;
mod rollbacks;
