//! Keeps the memory of a list of references beyond their lifetime, so that each command does not
//! have to allocate its own.

/// A list that is kept shrinks to this size, in bytes.
const BYTES_MAX: usize = 4 << 10;

/// Empties a list, and returns its memory for items that differ only in their lifetime.
pub fn emptied<T, U>(mut list: Vec<T>) -> Vec<U> {
    list.clear();
    list.shrink_to(BYTES_MAX / size_of::<T>());
    // The standard library collects in place if the items have the same size.
    list.into_iter().map(|_| unreachable!("the list is empty")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_list_keeps_its_memory_and_a_long_one_shrinks() {
        let text = String::from("borrowed");
        let kept = |items: usize| emptied::<&str, &'static str>(vec![&text; items]);
        assert_eq!((kept(10).len(), kept(10).capacity()), (0, 10));
        assert_eq!(kept(100_000).capacity() * size_of::<&str>(), BYTES_MAX);
    }
}
