//! Recognizes the errors of a host that is short of something: disk space, descriptors, memory or threads.
//!
//! They say nothing about the settings or the request, so the same operation may succeed later.

use std::io;

use rustix::io::Errno;

/// `EAGAIN` is the error for a limit on threads or processes. `EIO` is that of a volume that is briefly away.
const ERRORS: [Errno; 8] = [
    Errno::NOSPC,
    Errno::DQUOT,
    Errno::IO,
    Errno::MFILE,
    Errno::NFILE,
    Errno::NOMEM,
    Errno::NOBUFS,
    Errno::AGAIN,
];

pub(crate) fn is_shortage(error: &io::Error) -> bool {
    Errno::from_io_error(error).is_some_and(|number| ERRORS.contains(&number))
}

/// Whether a message quotes such an error, with its number. Many errors keep their cause only as text,
/// including public ones of the library.
pub(crate) fn quotes_shortage(message: &str) -> bool {
    ERRORS
        .into_iter()
        .any(|number| message.contains(&io::Error::from(number).to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_shortage_is_recognized_as_an_error_and_in_a_message() {
        for number in (1..=130).map(Errno::from_raw_os_error) {
            let error = io::Error::from(number);
            let message = format!("cannot read /Too many open files ({error}): fix it");
            assert_eq!(is_shortage(&error), ERRORS.contains(&number), "{error}");
            assert_eq!(quotes_shortage(&message), is_shortage(&error), "{error}");
        }
    }
}
