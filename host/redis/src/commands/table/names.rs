//! The names of the listener's commands, for programs that compare them with those of a server.

use super::builtins::BUILTINS;

/// Returns the names of the listener's commands and subcommands, such as `ping` and `client|id`.
pub fn listener_commands() -> impl Iterator<Item = &'static str> {
    BUILTINS.iter().flat_map(|spec| [spec].into_iter().chain(spec.subcommands)).map(|spec| spec.name)
}

#[cfg(test)]
mod tests {
    use crate::access::names::Names;

    #[test]
    fn a_rule_can_name_every_command_of_the_listener() {
        let unknown = super::listener_commands().filter(|name| Names::default().check(name).is_err());
        assert_eq!(Vec::from_iter(unknown), [""; 0]);
    }
}
