//! Tells the page for browsers what changes in the metadata.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use broker::{MetadataSource, SourceRules};
use metadata::delta::MetadataDelta;
use page::Page;

/// A source of metadata that the page hears too.
struct News {
    source: Box<dyn MetadataSource>,
    page: Arc<Page>,
}

/// Lets the page hear the changes from this source, if it has no other one yet.
pub(crate) fn tell(page: Arc<Page>, source: Box<dyn MetadataSource>) -> Box<dyn MetadataSource> {
    if page.takes_news() { Box::new(News { source, page }) } else { source }
}

impl MetadataSource for News {
    fn rules(&self) -> Arc<dyn SourceRules> {
        self.source.rules()
    }

    fn next(&mut self) -> Pin<Box<dyn Future<Output = Option<Arc<MetadataDelta>>> + Send + '_>> {
        Box::pin(async {
            let delta = self.source.next().await?;
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            self.page.note(i64::try_from(now.as_millis()).unwrap_or(i64::MAX), &delta);
            Some(delta)
        })
    }
}
