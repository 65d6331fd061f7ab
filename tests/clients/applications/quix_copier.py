"""Copies records from one topic to another with the exactly-once guarantee of Quix Streams."""
import os
import sys

from quixstreams import Application

source, target, name, bootstrap = sys.argv[1:]
app = Application(broker_address=bootstrap, consumer_group=name, processing_guarantee="exactly-once",
                  auto_offset_reset="earliest", commit_interval=0.1, state_dir=os.environ["APPLICATION_STATE"],
                  consumer_extra_config={"session.timeout.ms": 6000}, producer_extra_config={"transaction.timeout.ms": 10000},
                  loglevel="ERROR")
records = app.dataframe(app.topic(source, value_deserializer="bytes"))
records.to_topic(app.topic(target, value_serializer="bytes"))
app.run()
