//! Produces records to a topic, and reads them.

mod produce;

pub use dashboard::log::RecordFate;
use dashboard::views::counts::count_all;
pub use dashboard::views::record::RecordView;
use dashboard::views::records::read;
pub use dashboard::views::records::{RecordPage, RecordQuery};
use hyper::Method;
use registry::Style;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa::openapi::path::{Parameter, ParameterIn};

use self::produce::NewRecords;
pub use self::produce::{Produced, RecordPlace};
use super::Cluster;
use super::route::{NoParameters, Route, parse_query};
use super::topics::TopicInPath;
use crate::problem::Problem;

/// The parameters of a [`RecordQuery`] and a [`StyleQuery`], as raw pairs. They are split by hand, because
/// `#[serde(flatten)]` cannot parse numbers from the text of a query string.
#[derive(Deserialize)]
#[serde(transparent)]
struct DecodedQuery(Vec<(String, String)>);

#[derive(Deserialize, IntoParams)]
struct StyleQuery {
    /// Shows decimals as numbers, dates and times in ISO 8601, and Protobuf fields that have their default value.
    readable: Option<bool>,
}

impl IntoParams for DecodedQuery {
    fn into_params(location: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        [RecordQuery::into_params(&location), StyleQuery::into_params(&location)].concat()
    }
}

impl DecodedQuery {
    fn parse(self) -> Result<(RecordQuery, Style), Problem> {
        let encoded =
            |pairs: Vec<_>| form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
        let (of_style, others) = self.0.into_iter().partition(|(name, _)| name == "readable");

        let StyleQuery { readable } = parse_query(&encoded(of_style))?;
        Ok((
            parse_query(&encoded(others))?,
            if readable == Some(true) { Style::Readable } else { Style::Compact },
        ))
    }
}

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new(
            (Method::GET, "/v1/topics/{topic}/records"),
            "Read or search a topic's records",
            |cluster, query: RecordQuery| async move {
                cluster.record_check(&query.topic);
                cluster.records(query).await
            },
        ),
        Route::new(
            (Method::GET, "/v1/topics/{topic}/decoded-records"),
            "Read or search a topic's records, decoded with their schemas",
            |cluster, query: DecodedQuery| async move {
                let (query, style) = query.parse()?;
                cluster.record_check(&query.topic);
                read(&*cluster, query, Some(style)).await
            },
        ),
        Route::new(
            (Method::GET, "/v1/record-counts"),
            "Count the records of all topics",
            |cluster, _: NoParameters| async move { count_all(&*cluster).await },
        ),
        Route::with_body(
            (Method::POST, "/v1/topics/{topic}/records"),
            "Produce records with acks=all",
            |cluster, path: TopicInPath, records: NewRecords| async move {
                cluster.produce_json(&path.topic, records.0).await
            },
        ),
    ]
}

impl Cluster {
    /// Reads the records of a topic, up to the high watermarks.
    pub async fn records(&self, query: RecordQuery) -> Result<RecordPage, Problem> {
        Ok(read(self, query, None).await?.page)
    }
}
