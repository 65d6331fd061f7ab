//! Waits until the cluster reaches an expected state, or reports its actual state.
//!
//! Invariants: all conditions must be true in the same check. An unknown value, such as the end offset of a
//! partition without a leader, satisfies no condition. Conditions are rechecked only after a change.

mod expectation;
mod explain;

use std::sync::Arc;
use std::time::{Duration, Instant};

use dashboard::log::{count_committed, read_blocking};
use dashboard::views::groups::{lag_in, total};
use hyper::Method;
use metadata::image::TopicImage;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;

pub use self::expectation::{Amount, Expectation};
use self::expectation::{Found, Subject};
use super::Cluster;
use super::changes::Changes;
use super::groups::{GroupOffset, Reading};
use super::links::racks::NO_RACKS;
use super::route::{NoParameters, Route};
use super::topics::asking::{check_partition, topic_in};
use crate::duration::Span;
use crate::problem::Problem;

/// The maximum number of expectations in a request, and the maximum value of `within` and of `stays`.
const EXPECTATIONS_MAX: usize = 100;
const WITHIN_MAX: Duration = Duration::from_secs(600);

/// An assertion about the cluster's state.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Expect {
    /// 1 to 100 conditions that must be true at the same time.
    #[serde(deserialize_with = "super::route::at_most::<EXPECTATIONS_MAX, _, _>")]
    pub that: Vec<Expectation>,
    /// How long to wait for the conditions, up to 10 minutes. If omitted, they are checked once.
    pub within: Option<Span>,
    /// How long the conditions must then remain true, up to 10 minutes. Use it to catch duplicates caused by retries.
    pub stays: Option<Span>,
}

/// The response to `POST /v1/expect`.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Met {
    /// The actual values of the fields in each condition.
    #[schema(value_type = Vec<Object>)]
    pub found: Vec<Value>,
}

/// The result of checking all expectations once.
#[derive(Default)]
struct Check {
    found: Vec<Value>,
    /// The indexes of the expectations that do not hold. `reasons` has a message for each.
    failed: Vec<usize>,
    reasons: Vec<String>,
}

pub(super) fn routes() -> Vec<Route> {
    vec![Route::with_body(
        (Method::POST, "/v1/expect"),
        "Assert a state, or wait for it",
        |cluster, _: NoParameters, expect: Expect| async move { cluster.expect(&expect).await },
    )]
}

impl Cluster {
    /// Waits until all expectations hold. If they do not, the returned error has the actual values in its `context`.
    pub async fn expect(&self, expect: &Expect) -> Result<Met, Problem> {
        let subjects = self.subjects_of(expect)?;

        // Check again after each change, until the conditions hold or `within` has passed.
        let mut changes = Changes::within(self, expect.within.unwrap_or_default().0);
        let mut check = self.check(&subjects, expect).await;
        let mut may_extend = expect.within.is_some_and(|within| !within.0.is_zero());
        while !check.failed.is_empty() {
            if !changes.next().await {
                // If `minikafka explore` has injected a fault, extend the wait once, so that the application
                // can recover.
                if let Some(extra) = self.recovery_time().filter(|_| may_extend) {
                    (changes, may_extend) = (Changes::within(self, extra), false);
                    continue;
                }
                let waited =
                    expect.within.map(|span| format!("after {}: ", humantime::format_duration(span.0)));
                return Err(self.failure(&subjects, &check, &waited.unwrap_or_default()));
            }
            check = self.check(&subjects, expect).await;
        }
        self.let_explored_rules_fire().await;

        // With `stays`, keep checking for that long, and fail as soon as a condition is false.
        let Some(stays) = expect.stays else { return Ok(Met { found: check.found }) };
        let (mut changes, began) = (Changes::within(self, stays.0), Instant::now());
        loop {
            let check = self.check(&subjects, expect).await;
            if !check.failed.is_empty() {
                let held = format!("the conditions held for only {}ms: ", began.elapsed().as_millis());
                return Err(self.failure(&subjects, &check, &held));
            }
            if !changes.next().await {
                return Ok(Met { found: check.found });
            }
        }
    }

    /// Checks all conditions, twice if there are several.
    ///
    /// The conditions are checked one after another, so a single pass can succeed although they were never all true at once. If two passes succeed, all conditions were true at the moment between the passes, unless a value changed and changed back.
    async fn check(&self, subjects: &[Subject<'_>], expect: &Expect) -> Check {
        let first = self.check_once(subjects, expect).await;
        if first.failed.is_empty() && subjects.len() > 1 {
            self.check_once(subjects, expect).await
        } else {
            first
        }
    }

    async fn check_once(&self, subjects: &[Subject<'_>], expect: &Expect) -> Check {
        let mut check = Check::default();
        for (at, (subject, expectation)) in subjects.iter().zip(&expect.that).enumerate() {
            let (values, misses) = match self.inspect(*subject, expectation).await {
                Ok(seen) => expectation.compare(&seen),
                Err(problem) => (Value::Null, vec![problem.detail]),
            };
            if !misses.is_empty() {
                check.failed.push(at);
                check.reasons.push(format!("{subject}: {}", misses.join(", ")));
            }
            check.found.push(values);
        }
        check
    }

    fn failure(&self, subjects: &[Subject<'_>], check: &Check, when: &str) -> Problem {
        let mut context = self.explain(subjects[check.failed[0]]);
        (context["found"], context["failed"]) = (json!(check.found), json!(check.failed));
        Problem {
            context: Some(context.into()),
            ..Problem::conflict(format!("{when}{}", check.reasons.join("; ")))
        }
    }

    /// Validates the request, and returns the subject of each expectation. Rejects conditions that can never hold, but accepts unknown topics, groups and transactional ids, which may be created later.
    fn subjects_of<'a>(&self, expect: &'a Expect) -> Result<Vec<Subject<'a>>, Problem> {
        if !(1..=EXPECTATIONS_MAX).contains(&expect.that.len()) {
            return Err(Problem::invalid("that", format!("must contain 1 to {EXPECTATIONS_MAX} conditions")));
        }
        for (field, span) in [("within", expect.within), ("stays", expect.stays)] {
            if span.is_some_and(|span| span.0 > WITHIN_MAX) {
                return Err(Problem::invalid(field, "the duration must not exceed 10 minutes"));
            }
        }

        let checked = |expectation: &'a Expectation| {
            let subject = expectation.subject()?;
            if expectation.is_about_racks() && !self.links.network.has_racks() {
                return Err(Problem::new(400, NO_RACKS));
            }
            match subject {
                Subject::Node(node) => drop(self.slot(node)?),
                Subject::Rule(id) => {
                    self.rule_hits(id).map_err(|error| Problem::not_found("rule", error.detail))?;
                }
                Subject::Requests(filter) => {
                    let may_appear = |error: &Problem| {
                        error.status == 404 && matches!(error.field.as_deref(), Some("topic" | "partition"))
                    };
                    if let Some(error) = self.check_filter(filter).err().filter(|error| !may_appear(error)) {
                        return Err(Problem { field: Some("requests".to_owned()), ..error });
                    }
                }
                Subject::Topic(_) | Subject::Group(_) | Subject::Client(_) | Subject::Transaction(_) => {}
            }
            Ok(subject)
        };

        // Prefix the field in an error with the position of its condition.
        let subjects = expect.that.iter().map(checked).enumerate().map(|(at, subject)| {
            subject.map_err(|problem: Problem| {
                let field = problem.field.as_ref().map(|field| format!(".{field}")).unwrap_or_default();
                Problem { field: Some(format!("that[{at}]{field}")), ..problem }
            })
        });
        subjects.collect()
    }

    async fn inspect(&self, subject: Subject<'_>, expectation: &Expectation) -> Result<Found, Problem> {
        let in_state = |state: Option<&str>| Found { state: state.map(str::to_owned), ..Found::default() };
        Ok(match subject {
            Subject::Topic(topic) => self.inspect_topic(topic, expectation).await?,
            Subject::Group(group) => self.inspect_group(group, expectation).await?,
            Subject::Client(pattern) => {
                let verdict = self.client_reads_own_rack(pattern, expectation.selection())?;
                Found { reads_own_rack: Some(verdict), ..Found::default() }
            }
            Subject::Rule(id) => Found { hits: self.rule_hits(id)?.try_into().ok(), ..Found::default() },
            Subject::Requests(filter) => {
                let count = self.count_requests(filter, expectation.count.is_some_and(Amount::is_open))?;
                Found { count: count.try_into().ok(), ..Found::default() }
            }
            Subject::Node(node) => in_state(json!(self.slot(node)?.state()).as_str()),
            Subject::Transaction(id) => {
                in_state(Some(self.seen_transaction("transaction", id).await?.1.state))
            }
        })
    }

    async fn inspect_topic(&self, name: &str, expectation: &Expectation) -> Result<Found, Problem> {
        self.record_check(name);
        let topic = topic_in(&*self.newest_metadata()?, name)?;
        expectation.partition.map_or(Ok(()), |partition| check_partition(&topic, partition))?;

        let mut all = self.logs_of(std::slice::from_ref(&topic)).await;
        let selected = topic
            .partitions
            .iter()
            .filter(|(index, _)| expectation.partition.is_none_or(|one| one == **index));
        let (logs, roles): (Vec<_>, Vec<_>) = selected
            .map(|(index, partition)| {
                (all.remove(&(topic.id, *index)), (partition.leader, partition.isr.clone()))
            })
            .unzip();

        // Counting the records requires reading the logs, so do it only if the expectation has `records`.
        let start = total(logs.iter().map(|log| Some(log.as_ref()?.start)));
        let end = total(logs.iter().map(|log| Some(log.as_ref()?.end)));
        let records = match expectation.records {
            Some(_) => {
                read_blocking(move || total(logs.iter().map(|log| count_committed(log.as_ref()?)))).await?
            }
            None => None,
        };

        let (leaders, isrs) = roles.into_iter().unzip();
        let survives = |_| self.topic_survives_rack_loss(&topic, expectation.partition);
        let survives_rack_loss = expectation.survives_rack_loss.map(survives).transpose()?;
        Ok(Found { records, start, end, leaders, isrs, survives_rack_loss, ..Found::default() })
    }

    async fn inspect_group(&self, id: &str, expectation: &Expectation) -> Result<Found, Problem> {
        let mut group = self.group(id).await?;
        let reads_topic =
            group.offsets.iter().any(|offset| expectation.topic.as_ref() == Some(&offset.topic));
        group.offsets.retain(|offset| {
            expectation.topic.as_ref().is_none_or(|topic| *topic == offset.topic)
                && expectation.partition.is_none_or(|partition| partition == offset.partition)
        });

        if let Some(name) = &expectation.topic {
            let topic = topic_in(&*self.newest_metadata()?, name)?;
            expectation.partition.map_or(Ok(()), |partition| check_partition(&topic, partition))?;
            // With `assign()`, `group.offsets` omits partitions without a commit. If the group reads this
            // topic, add the selected ones, so that their lag counts.
            let is_left_out = |index: &&i32| {
                reads_topic
                    && expectation.partition.is_none_or(|one| one == **index)
                    && group.offsets.binary_search_by_key(*index, |offset| offset.partition).is_err()
            };
            let left_out: Vec<i32> = topic.partitions.keys().filter(is_left_out).copied().collect();
            group.offsets.extend(self.without_commits(topic, left_out).await?);
        }

        let committed = total(group.offsets.iter().filter_map(|offset| offset.committed).map(Some));
        let not_reading = match expectation.reading {
            Some(_) => match self.reading(id, expectation.topic.as_deref(), expectation.partition).await? {
                Reading::Yes => None,
                Reading::No(why) | Reading::Assigning(why) => Some(why),
                Reading::NoTopics => Some("the group subscribes to no existing topic".to_owned()),
                Reading::Unknown(why) => return Err(Problem::conflict(why)),
            },
            None => None,
        };

        let reads_own_rack = match expectation.reads_own_rack {
            Some(_) => Some(self.group_reads_own_rack(id, expectation.selection()).await?),
            None => None,
        };
        let survives_rack_loss = match expectation.survives_rack_loss {
            Some(_) => Some(self.group_survives_rack_loss(id, expectation.selection()).await?),
            None => None,
        };

        Ok(Found {
            state: Some(group.state),
            members: i64::try_from(group.members.len()).ok(),
            // Treat a negative lag as unknown. In the sum, it would hide the lag of another partition.
            lag: total(group.offsets.iter().map(|offset| offset.lag.filter(|lag| *lag >= 0))),
            unknown_lag: group.offsets.iter().find_map(why_lag_is_unknown),
            not_reading,
            reads_own_rack,
            survives_rack_loss,
            // If the group has no committed offsets, report 0. For a share group, report the value as unknown
            // instead: its offsets are stored on other nodes, and may be missing only because those are
            // unavailable.
            committed: committed.or((group.kind != "share").then_some(0)),
            ..Found::default()
        })
    }

    /// Returns the end offset and the lag of partitions for which the group has no committed offset.
    async fn without_commits(
        &self,
        topic: Arc<TopicImage>,
        partitions: Vec<i32>,
    ) -> Result<Vec<GroupOffset>, Problem> {
        if partitions.is_empty() {
            return Ok(Vec::new());
        }
        let logs = self.logs_of(std::slice::from_ref(&topic)).await;
        let row = move |partition| {
            let log = logs.get(&(topic.id, partition));
            let (end, lag) = (log.map(|log| log.end), log.and_then(|log| lag_in(log, None)));
            GroupOffset { topic: topic.name.to_string(), partition, committed: None, end, lag }
        };
        read_blocking(move || partitions.into_iter().map(row).collect()).await
    }
}

fn why_lag_is_unknown(offset: &GroupOffset) -> Option<String> {
    let why = match (offset.lag, offset.committed, offset.end) {
        (None, _, None) => "its leader is not running",
        (None, None, _) => "nothing is committed, and its records are deleted or unavailable",
        (Some(..0), Some(committed), Some(end)) => {
            &format!("the committed offset {committed} is beyond the end offset {end}")
        }
        _ => return None,
    };
    Some(format!("{}-{}: {why}", offset.topic, offset.partition))
}
