//! Limits the requests for output that the engine gets at once. Runs need that engine too, and one that
//! hangs must not take all connections of the pages with it.

use std::sync::Mutex;

use renew_base::sys::threads::mutex::locked;

const AT_ONCE_MAX: usize = 4;
/// Leaves room for the others.
const OF_ONE_PERSON_MAX: usize = 2;

/// The names of those whose request is under way.
#[derive(Default)]
pub struct OutputReaders(Mutex<Vec<String>>);

/// The right to ask the engine, until it is dropped.
pub struct Seat<'a>(&'a OutputReaders, &'a str);

impl OutputReaders {
    /// Returns `None` if a limit is reached. Nobody waits.
    pub fn admit<'a>(&'a self, person: &'a str) -> Option<Seat<'a>> {
        let mut names = locked(&self.0);
        let own = names.iter().filter(|name| *name == person).count();
        (names.len() < AT_ONCE_MAX && own < OF_ONE_PERSON_MAX).then(|| {
            names.push(person.to_owned());
            Seat(self, person)
        })
    }
}

impl Drop for Seat<'_> {
    fn drop(&mut self) {
        let Seat(readers, person) = self;
        locked(&readers.0).extract_if(.., |name| name == person).next();
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn one_person_cannot_take_all_seats_and_each_comes_back() {
        let readers = super::OutputReaders::default();
        let mut seats = ["ann", "ann", "ann", "ben", "cy", "dee"].map(|name| readers.admit(name));
        assert_eq!(seats.each_ref().map(Option::is_some), [true, true, false, true, true, false]);
        seats[0] = None;
        let again = [readers.admit("ann"), readers.admit("dee")];
        assert_eq!(again.each_ref().map(Option::is_some), [true, false]);
    }
}
