//! The command-line tools of Apache Kafka and of minikafka, and scripts that use them.

mod apache_tools;
mod broker_down;
mod causes;
mod cluster_tools;
mod command_lines;
mod console;
mod failures;
mod layout;
mod login_files;
mod newer_options;
mod older_options;
mod own_command_lines;
mod own_tools;
mod remedies;
mod scripts;
mod tools_json;
mod transfer;
mod zookeeper_shell;
