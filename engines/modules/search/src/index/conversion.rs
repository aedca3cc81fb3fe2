//! Makes a VECTOR field of `search/2` adaptive, without a pause. Each write to the field converts a
//! few documents, in the order of their ids. Until all are done, searches read only the column that
//! both forms have.

use outboard_sdk::{ReadAccess, Store};

use super::vectors::{Tally, Vectors};

const DOCUMENTS_PER_WRITE: usize = 8;

impl Vectors {
    /// The definition has to say already that the field is adaptive.
    pub(crate) fn begin_conversion(self, store: &mut Store<'_>) {
        self.put_tally(store, &Tally { unconverted_from: Some(0), ..Tally::default() });
    }

    pub(super) fn convert_some(self, store: &mut Store<'_>, center: &[u8], tally: &mut Tally) {
        let Some(first) = tally.unconverted_from else { return };
        let ids;
        (ids, tally.unconverted_from) = self.codes().some_ids(store.view(), first, DOCUMENTS_PER_WRITE);
        for id in ids {
            let vectors = self.first_part(&store.view(), id);
            self.put_codes(store, id, Some(&vectors), center);
            self.enroll(store, id, [&[], &vectors], tally);
        }
    }
}
