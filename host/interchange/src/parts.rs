//! The parts of a cluster's data: its base and its extensions. Each row and each timer of an export
//! names the layout of its part.

use outboard_tables::range_of;
use outboard_wire::command::{EngineRecord, Layout};
use outboard_wire::timers::table_of;

/// The base or an extension.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Part {
    /// The latest layout that its records can have.
    pub layout: Layout,
    /// The first number of its tables; 0 for the base.
    pub first: u32,
    /// Whether the active engine has it.
    pub is_active: bool,
}

impl Part {
    /// The parts of an engine in their order, and then the extensions that have left tables.
    /// `stored` are the layouts that the records of the cluster can have.
    pub fn all(engine: &EngineRecord, stored: &[Layout]) -> Vec<Part> {
        let mut parts: Vec<Part> = Vec::new();
        for (whole, is_active) in [(&engine.layout, true)].into_iter().chain(stored.iter().map(|it| (it, false))) {
            for (level, layout) in whole.parts().enumerate() {
                let first = if level == 0 { 0 } else { range_of(&layout.name) };
                match parts.iter_mut().find(|part| part.first == first) {
                    Some(part) if part.layout.name == layout.name && part.layout.number < layout.number => {
                        part.layout = layout;
                    }
                    Some(_) => {}
                    None => parts.push(Part { layout, first, is_active }),
                }
            }
        }
        parts
    }

    /// The number under which a node stores its timers.
    pub fn timer_table(&self) -> u32 {
        table_of(self.first)
    }

    /// The layout that this part has within the layout of a whole engine.
    pub(crate) fn within(&self, whole: &Layout) -> Option<Layout> {
        if self.first == 0 { Some(whole.base()) } else { whole.parts().skip(1).find(|it| it.name == self.layout.name) }
    }
}
