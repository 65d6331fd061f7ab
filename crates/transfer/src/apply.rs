//! `minikafka apply`: makes a cluster have what a YAML file declares.
//!
//! Invariants: nothing is deleted, and a run that was killed at any point is completed by the next one.

mod access;
mod declaration;
mod placement;
mod seeds;
mod yaml_errors;

use futures_util::{StreamExt, TryStreamExt, stream};
use operations::words::count;

use self::access::Access;
pub use self::access::set_password;
pub use self::declaration::Declaration;
use self::declaration::DeclaredSchema;
use self::seeds::Seeds;
use crate::schemas::{Origin, Registration, Schema};
use crate::topics::{self, Step};
use crate::{Cluster, Error, Report, Result};

/// The most topics whose seed records are written at the same time.
const CONCURRENT_TOPICS: usize = 16;
/// The versions of declared schemas count from here, so that they sort after those that a registry has.
const FIRST_DECLARED_VERSION: i32 = 1 << 30;

/// Who applies a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// A user who only wants the plan.
    DryRun,
    /// A user who wants the file applied as a whole.
    Command,
    /// A server that starts. What has become of a topic since its creation must not stop it.
    Start,
}

/// Checks the file against the cluster, reports the plan, and carries it out. Returns a warning for each difference
/// that remains.
///
/// # Errors
///
/// The file cannot be applied, and nothing has changed. Or the cluster has failed, and the message says in which step.
pub async fn run(
    cluster: &Cluster,
    file: &Declaration,
    mode: Mode,
    report: Report<'_>,
) -> Result<Vec<String>> {
    let admin = cluster.client.admin();

    // Plan everything.
    let plans =
        topics::plan(&admin, &Vec::from_iter(file.topics.iter().map(|declared| &declared.topic))).await?;
    let mut schemas = plan_schemas(cluster, file).await?;
    let mut steps = Vec::new();
    let mut seeds = Vec::new();
    let mut warnings = Vec::from_iter(schemas.warnings());
    for (declared, plan) in file.topics.iter().zip(plans) {
        let name = &declared.topic.name;
        let at_line = |error: Error| error.at(file.place(declared.line));
        let mut plan = plan.map_err(at_line)?;
        match &declared.records {
            Some(_) if mode == Mode::Start && plan.is_offline => {
                warnings
                    .push(format!("topic {name} has an offline partition, so its records are not checked"));
            }
            Some(path) => {
                let planned = Seeds::plan(cluster, name, path, &plan, &schemas).await?;
                plan.conflicts.extend(planned.conflict());
                warnings.extend(planned.warning());
                seeds.push(planned);
            }
            None => {}
        }

        let mut conflicts = plan.conflicts.into_iter().map(at_line);
        if mode == Mode::Start {
            warnings.extend(conflicts.map(|conflict| conflict.to_string()));
            warnings.extend(withhold_deletions(&mut plan.steps));
        } else if let Some(conflict) = conflicts.next() {
            return Err(conflict);
        }
        steps.extend(plan.steps);
    }
    let access = Access::plan(&admin, file).await?;

    // Report the plan in the order of its steps.
    let changes = seeds.iter().flat_map(|seeds| seeds.schemas.steps()).chain(schemas.steps());
    let changes =
        changes.chain(steps.iter().map(Step::to_string)).chain(seeds.iter().filter_map(Seeds::step));
    let changes = Vec::from_iter(changes.chain(access.steps()));
    changes.iter().cloned().chain(access.note()).for_each(|line| report(&line));
    if mode == Mode::DryRun {
        report(&format!("{} planned, none made", count(changes.len(), "change")));
        return Ok(warnings);
    }

    // ACLs come last, because they can take away what was allowed to everyone.
    let execute = async {
        for registration in seeds.iter_mut().map(|seeds| &mut seeds.schemas).chain([&mut schemas]) {
            if registration.steps().next().is_some() {
                registration.execute(cluster.schemas()?).await?;
            }
        }
        topics::execute(&admin, &Vec::from_iter(&steps)).await?;
        let written = stream::iter(&seeds).map(|seeds| seeds.write(cluster, &schemas));
        written.buffer_unordered(CONCURRENT_TOPICS).try_collect::<()>().await?;
        access.execute(&admin).await
    };
    execute.await.map_err(|error| error.at("the plan is incomplete, and another run will continue it"))?;

    report(&match changes.len() {
        0 => "Nothing to change".to_owned(),
        changes => format!("{} made", count(changes, "change")),
    });
    Ok(warnings)
}

/// Takes out the steps that can delete records, because an operator may have changed the topic to keep them. Returns a
/// warning for each.
fn withhold_deletions(steps: &mut Vec<Step>) -> impl Iterator<Item = String> {
    let withheld = steps.extract_if(.., |step| step.can_delete_records());
    withheld.map(|step| format!("{step}. This can delete records, so it needs `minikafka apply`"))
}

async fn plan_schemas(cluster: &Cluster, file: &Declaration) -> Result<Registration> {
    let Some(first) = file.schemas.first() else { return Ok(Registration::default()) };
    let registry = cluster.schemas().map_err(|error| error.at(file.place(first.line)))?;

    // A reference names an earlier schema of the file, or one that the registry has.
    let mut schemas: Vec<Schema> = Vec::new();
    let mut lines = Vec::new();
    let mut fetched = Default::default();
    for (DeclaredSchema { line, schema, references }, version) in
        file.schemas.iter().zip(FIRST_DECLARED_VERSION..)
    {
        let at_line = |why: String| Error::from(why).at(file.place(*line));
        let mut schema = Schema { version, ..schema.clone() };
        for reference in references {
            let is_declared = |other: &&Schema| {
                other.subject == reference.subject && other.version >= FIRST_DECLARED_VERSION
            };
            let version = match schemas.iter().rfind(is_declared).filter(|_| reference.version.is_none()) {
                Some(declared) => declared.version,
                None => {
                    let version =
                        reference.version.map_or_else(|| "latest".to_owned(), |version| version.to_string());
                    let used = Schema::fetch(registry, &reference.subject, &version).await;
                    let used = used.map_err(|why| {
                        at_line(format!("{why}. Declare a schema before those that refer to it"))
                    })?;
                    let version = used.version;
                    schemas.extend(used.with_references(registry, &mut fetched).await.map_err(at_line)?);
                    version
                }
            };
            schema.references.push(registry::Reference {
                name: reference.name.clone(),
                subject: reference.subject.clone(),
                version,
            });
        }
        schemas.push(schema);
        lines.resize(schemas.len(), *line);
    }

    Registration::plan(registry, schemas, Origin::Declaration)
        .await
        .map_err(|(index, why)| Error::from(why).at(file.place(lines[index])))
}
