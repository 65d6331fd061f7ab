//! Finds the JAAS file of a container. The node reads only `KAFKA_OPTS`, and the known images have more ways
//! to name the file.

pub(super) use security::java_options::JAAS_OPTION;
use security::java_options::{jaas_paths, split};

use super::variables::Pairs;

/// The variables whose words reach the JVM, in the order of its command line. The last option wins.
const OPTIONS: [&str; 7] = [
    "JAVA_TOOL_OPTIONS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_JMX_OPTS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_OPTS",
    "EXTRA_ARGS",
];

/// Bitnami's places for the file. They win over every option.
const BITNAMI_PATHS: [&str; 3] = [
    "/bitnami/kafka/config/kafka_jaas.conf",
    "/opt/bitnami/kafka/config/kafka_jaas.conf",
    "/opt/bitnami/kafka/conf/kafka_jaas.conf",
];

/// Makes `KAFKA_OPTS` name the JAAS file, if there is one. Returns a file that is named and does not exist.
/// That alone is no error: Java opens the file only for a listener that has no other logins, and such a
/// listener fails at startup here too.
pub(super) fn resolve_jaas_file(variables: &mut Pairs, exists: impl Fn(&str) -> bool) -> Option<String> {
    let options_in = |name: &str| split(variables.get(name).map_or("", String::as_str)).into_iter();
    let named = OPTIONS.into_iter().flat_map(options_in).filter_map(jaas_paths).next_back();
    let named = named.map(|paths| paths.into_iter().find(|path| exists(path)).unwrap_or(paths[0]));
    let file = BITNAMI_PATHS.into_iter().find(|candidate| exists(candidate)).or(named)?.to_owned();
    let mut options: Vec<String> =
        options_in("KAFKA_OPTS").filter(|option| jaas_paths(option).is_none()).map(str::to_owned).collect();
    let is_there = exists(&file);
    options.extend(is_there.then(|| format!("{JAAS_OPTION}{file}")));
    variables.insert("KAFKA_OPTS".to_owned(), options.join(" "));
    (!is_there).then_some(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafka_opts_names_the_jaas_file_only_if_it_exists() {
        let resolved = |name: &str, existing: &str| {
            let mut variables = Pairs::from([(name.to_owned(), format!("-Da=b {JAAS_OPTION}/own"))]);
            let missing = resolve_jaas_file(&mut variables, |path| path == existing);
            (variables["KAFKA_OPTS"].replace(JAAS_OPTION, "file "), missing)
        };
        assert_eq!(resolved("KAFKA_OPTS", "/own"), ("-Da=b file /own".to_owned(), None));
        assert_eq!(resolved("EXTRA_ARGS", "/own"), ("file /own".to_owned(), None));
        assert_eq!(
            resolved("KAFKA_OPTS", BITNAMI_PATHS[2]),
            (format!("-Da=b file {}", BITNAMI_PATHS[2]), None)
        );
        assert_eq!(resolved("KAFKA_OPTS", ""), ("-Da=b".to_owned(), Some("/own".to_owned())));
    }

    #[test]
    fn jaas_path_may_contain_spaces() {
        let mut variables = Pairs::from([("KAFKA_OPTS".to_owned(), format!("{JAAS_OPTION}'/my own' -Da=b"))]);
        assert_eq!(resolve_jaas_file(&mut variables, |path| path == "/my own"), None);
        assert_eq!(variables["KAFKA_OPTS"], format!("-Da=b {JAAS_OPTION}/my own"));
    }
}
