#!/usr/bin/env python3
"""Makes the data folders of a release, which tests/tests/node/releases.rs opens.

    make.py 1 PROGRAM [PROGRAM_OF_FORMAT_2]     writes format-1.tar.gz; the program is that of commit 539ba9f8
    make.py 2 PROGRAM                           writes format-2.tar.gz; the program is that of commit dbc5723d
    make.py 3 PROGRAM                           writes format-3.tar.gz; the program is that of commit d7f57077
    make.py 4 PROGRAM                           writes format-4.tar.gz; the program is that of commit 4f5e2ac2
    make.py 5 PROGRAM                           writes format-5.tar.gz; the program is that of commit b854f4f2

It needs the Python package confluent-kafka. Run it once for each new format, and never again for an old one.
"""
import glob, json, os, re, shutil, signal, socket, subprocess, sys, tarfile, tempfile, time
from urllib.request import Request, urlopen

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

FORMAT, PROGRAM = int(sys.argv[1]), os.path.abspath(sys.argv[2])
METADATA = "__cluster_metadata-0"
MANIFEST = "minikafka-manifest.may-be.deleted"
SMALL = ["offsets.topic.num.partitions=2", "log.index.size.max.bytes=4096"]
SMALL += ["transaction.state.log.num.partitions=2"] if FORMAT > 1 else []


class Running:
    """A process, from its start until it is stopped or killed."""

    def __init__(self, words, program=PROGRAM, patience=60):
        words += [word for key in SMALL for word in ("--override", key)]
        self.log = tempfile.NamedTemporaryFile("w+")
        self.process = subprocess.Popen([program, *words], stdout=self.log, stderr=self.log)
        self.client, end = None, time.time() + patience
        while not self.client and time.time() < end and self.process.poll() is None:
            time.sleep(0.1)
            if found := re.search(r"Bootstrap address: (\S+)", open(self.log.name).read()):
                self.client = {"bootstrap.servers": found[1], "broker.address.family": "v4", "log_level": 0}

    def end(self, how):
        self.process.send_signal(signal.SIGINT if how == "stopped" else signal.SIGKILL)
        self.process.wait()


def dev(folder, brokers, *more, **options):
    return Running(["dev", "--port", "0", "--data", folder, "--brokers", str(brokers), *more], **options)


def start(folder):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(2)]
    port, controller = [s.getsockname()[1] for s in sockets]
    [s.close() for s in sockets]
    with open("server.properties", "w") as file:
        file.write(f"""process.roles=broker,controller
node.id=1
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=127.0.0.1:{controller}
listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}
advertised.listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}
log.dirs={folder}/data
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
""")
    words = ["storage", "format", "-t", "bWluaWthZmthLXRlc3RzIQ", "-c", "server.properties", "--standalone"]
    if not os.path.exists(folder):
        subprocess.run([PROGRAM, *words], check=True, stdout=subprocess.DEVNULL)
    return Running(["start", "server.properties"])


def topic(client, name, replicas):
    """Three partitions with the records NAME-0 to NAME-8."""
    admin, failed = AdminClient(client), []
    config = {"retention.ms": "-1", "max.message.bytes": "123456"}
    admin.create_topics([NewTopic(name, 3, replicas, config=config)])[name].result(30)
    producer = Producer({**client, "enable.idempotence": True, "compression.type": "gzip"})
    for n in range(9):
        producer.produce(name, f"{name}-{n}", partition=n % 3, on_delivery=lambda error, _: error and failed.append(error))
    assert producer.flush(30) == 0 and not failed


def fill(client, replicas):
    topic(client, "orders", replicas)
    admin = AdminClient(client)
    entry = ConfigEntry("log.cleaner.backoff.ms", "23456", incremental_operation=AlterConfigOpType.SET)
    [done.result(30) for done in admin.incremental_alter_configs([ConfigResource("broker", "1", incremental_configs=[entry])]).values()]
    consumer = Consumer({**client, "group.id": "readers"})
    committed = consumer.commit(offsets=[TopicPartition("orders", p, p + 1) for p in range(3)], asynchronous=False)
    assert not any(offset.error for offset in committed)
    if FORMAT > 1:
        admin.create_topics([NewTopic("payments", 1, replicas, config={"retention.ms": "-1"})])["payments"].result(30)
        producer = Producer({**client, "transactional.id": "bank"})
        producer.init_transactions(30)
        for value, end in [("committed", producer.commit_transaction), ("aborted", producer.abort_transaction), ("open", None)]:
            producer.begin_transaction()
            producer.produce("payments", value)
            assert producer.flush(30) == 0
            end and end(30)
    consumer.close()

    # Both kinds of registry write some of the folders.
    if FORMAT > 4 and replicas > 1:
        schemas(f"http://{client['bootstrap.servers'].split(',')[0]}/schema-registry")
    elif FORMAT > 4:
        standalone_schemas(client["bootstrap.servers"])


def standalone_schemas(brokers: str) -> None:
    """Writes the schemas through `minikafka schema-registry`."""
    words = ["--override", f"kafkastore.bootstrap.servers={brokers}", "--override", "listeners=http://127.0.0.1:0"]
    with subprocess.Popen([PROGRAM, "schema-registry", *words], stdout=subprocess.PIPE, text=True) as registry:
        try:
            schemas(next(found[1] for line in registry.stdout if (found := re.search(r"Schema Registry: (\S+)", line))))
        finally:
            registry.terminate()


def schemas(url: str) -> None:
    """Schemas of all types with the ids 1 to 7, a reference, two settings, and both kinds of deletion."""
    def call(method, path, body=None):
        request = Request(f"{url}/{path}", body and json.dumps(body).encode(), {"Content-Type": "application/json"}, method=method)
        return json.load(urlopen(request, timeout=30))

    reference = {"name": "note.json", "subject": "note", "version": 1}
    for number, (subject, body) in enumerate([
        ("order", {"schema": '"int"'}),
        ("order", {"schema": '"long"'}),
        ("bill", {"schemaType": "PROTOBUF", "schema": 'syntax = "proto3"; message Bill { int32 id = 1; }'}),
        ("note", {"schemaType": "JSON", "schema": '{"type":"string"}'}),
        ("letter", {"schemaType": "JSON", "schema": '{"$ref":"note.json"}', "references": [reference]}),
        ("deleted", {"schema": '"float"'}),
        ("purged", {"schema": '"double"'}),
    ], 1):
        assert call("POST", f"subjects/{subject}/versions", body)["id"] == number

    call("PUT", "config/order", {"compatibility": "FULL"})
    call("PUT", "mode/bill", {"mode": "READONLY"})
    for subject in ("deleted", "purged", "purged?permanent=true"):
        call("DELETE", f"subjects/{subject}")


def compacted(how: str) -> None:
    """Compaction has removed the last record of the first segment of `prices`. Format 3 marks that gap in a file time, and
    format 4 in the manifest."""
    folder = f"compacted-3-{how}"
    node = dev(folder, 3, "--override", "log.cleaner.backoff.ms=100")
    try:
        admin = AdminClient(node.client)
        config = {"cleanup.policy": "compact", "segment.bytes": "1048576", "min.cleanable.dirty.ratio": "0.01"}
        admin.create_topics([NewTopic("prices", 1, 3, config=config)])["prices"].result(30)
        producer = Producer(node.client)
        # Each large key begins a segment, and keeps the cleaner from merging two.
        large = 600_000
        for key, value in [("a" * large, "a"), ("k", "replaced"), ("b" * large, "b"), ("k", "latest"), ("c" * large, "c")]:
            producer.produce("prices", value, key)
            assert producer.flush(30) == 0
        end = time.time() + 60
        while not all(has_mark(f"{folder}/{broker}/prices-0") for broker in (1, 2, 3)):
            assert time.time() < end, "no compaction"
            time.sleep(0.1)
        fill(node.client, 3)
    finally:
        node.end(how)


def has_mark(partition: str) -> bool:
    """Whether the modification time of an index, in seconds, or the manifest marks a gap of one offset."""
    try:
        if FORMAT > 3:
            with open(f"{partition}/{MANIFEST}") as manifest:
                return "gap 1 2\n" in manifest
        return any(file.name.endswith(".index") and int(file.stat().st_mtime) == 1 for file in os.scandir(partition))
    except FileNotFoundError:
        return False


def wait_for(pattern: str, size: int = 1) -> None:
    """Waits for a file of at least this size."""
    end = time.time() + 60
    while not any(os.path.getsize(path) >= size for path in glob.glob(pattern)):
        assert time.time() < end, f"no {pattern}"
        time.sleep(0.1)


def write_segments(client: dict, name: str, values: str) -> None:
    """Writes each letter into a segment of its own."""
    producer = Producer(client)
    for value in values:
        producer.produce(name, value, "k" * 600_000)
        assert producer.flush(30) == 0


def segmented_topic(client: dict, name: str, replicas: int) -> None:
    """One partition with the records a to d."""
    admin = AdminClient(client)
    config = {"retention.ms": "-1", "segment.bytes": "1048576", "follower.replication.throttled.replicas": "*"}
    admin.create_topics([NewTopic(name, 1, replicas, config=config)])[name].result(30)
    write_segments(client, name, "abcd")


def lose_segment(folder: str, name: str, brokers: list[int]) -> None:
    """Makes a stopped cluster in which these brokers have lost the segment with b."""
    node = dev(folder, 3, "--override", "replica.lag.time.max.ms=30000")
    try:
        fill(node.client, 3)
        segmented_topic(node.client, name, 3)
    finally:
        node.end("stopped")

    for broker in brokers:
        for path in glob.glob(f"{folder}/{broker}/{name}-0/{1:020}.*"):
            os.remove(path)


def refetching() -> None:
    """Broker 3 is killed when it has fetched only some of its segments again. A throttle keeps it there."""
    lose_segment("refetching-3", "events", [3])
    node = dev("refetching-3", 3, "--override", "follower.replication.throttled.rate=1", patience=0)
    try:
        # Format 4 moves the old segments to `replaced` and fetches all again. Format 5 truncates the log at the gap.
        if FORMAT == 4:
            wait_for("refetching-3/3/events-0/replaced/*.log")
        first = 0 if FORMAT == 4 else 1
        wait_for(f"refetching-3/3/events-0/{first:020}.log", 600_000)
    finally:
        node.end("killed")


def quarantined() -> None:
    """No replica has b, so the followers keep their old segments after the refetch. Format 5 does not refetch in this case."""
    lose_segment("quarantined-3", "holes", [1, 2, 3])
    node = dev("quarantined-3", 3)
    try:
        wait_for("quarantined-3/3/holes-0/replaced.1.quarantined/*.log")
    finally:
        node.end("stopped")


def stray() -> None:
    """Metadata from before the topic `late` was restored. The newer metadata log is kept beside the data."""
    shutil.copytree("start-stopped", "stray")
    node = start("stray")
    try:
        topic(node.client, "late", 1)
    finally:
        node.end("stopped")

    os.rename(f"stray/data/{METADATA}", "stray/newer-metadata")
    shutil.copytree(f"start-stopped/data/{METADATA}", f"stray/data/{METADATA}")
    open("stray/data/metadata-restored", "w").close()
    node = start("stray")
    try:
        wait_for("stray/data/late-2.*-stray/*.log")
    finally:
        node.end("stopped")


def copied() -> None:
    """A slow copy of a running node: its checkpoints and manifests are newer than its segments."""
    node = start("running")
    try:
        fill(node.client, 1)
        segmented_topic(node.client, "events", 1)
        shutil.copytree("running", "copied", ignore=shutil.ignore_patterns("*.tmp"))

        write_segments(node.client, "events", "ef")
        time.sleep(65)  # The longest checkpoint interval is a minute.
        shutil.copytree("running", "copied", ignore=shutil.ignore_patterns("0*", "*.tmp"), dirs_exist_ok=True)
    finally:
        node.end("killed")
    shutil.rmtree("running")


def replace(folder, by):
    shutil.rmtree(folder)
    os.rename(by, folder)


def first_voter_behind(program_2):
    """Folders whose first voter lacks committed records, before and after the release of format 2 has opened them."""
    def opened(folder, times):
        for _ in range(times):
            dev(folder, 3, program=program_2, patience=4).end("stopped")

    # It lacks what the others have written while they stopped.
    node = dev("behind-a-stop", 3)
    fill(node.client, 3)
    shutil.copytree(f"behind-a-stop/1/{METADATA}", "earlier")
    node.end("stopped")
    replace(f"behind-a-stop/1/{METADATA}", "earlier")
    # It lacks a restart, or a topic.
    for folder in ("behind-a-restart", "behind-a-topic"):
        node = dev(folder, 3)
        fill(node.client, 3)
        node.end("stopped")
        shutil.copytree(f"{folder}/1", "earlier")
        node = dev(folder, 3)
        if "topic" in folder:
            topic(node.client, "late", 3)
        node.end("stopped")
        replace(f"{folder}/1", "earlier")
    # After two starts, the other nodes have appended records of the first node to different ones.
    for folder, times in [("behind-a-stop", 1), ("behind-a-restart", 2), ("behind-a-topic", 1)]:
        opened(shutil.copytree(folder, f"{folder}-opened-{times}"), times)
    shutil.rmtree("behind-a-restart")
    # It lacks a topic, and has got another one alone.
    folder = shutil.copytree("behind-a-topic", "two-histories")
    node = dev(folder, 1, program=program_2)
    topic(node.client, "alone", 1)
    node.end("stopped")


def anonymous(info):
    info.uid = info.gid = 0
    info.uname = info.gname = ""
    return info


archive = os.path.join(os.path.dirname(os.path.abspath(__file__)), f"format-{FORMAT}.tar.gz")
program_2 = os.path.abspath(sys.argv[3]) if len(sys.argv) > 3 else None
with tempfile.TemporaryDirectory() as work:
    os.chdir(work)
    snapshots = ["--override", "metadata.log.max.record.bytes.between.snapshots=1000"]
    kinds = {"dev-1": (lambda f: dev(f, 1), 1), "dev-3": (lambda f: dev(f, 3), 3), "start": (start, 1)}
    kinds["dev-3-snapshots"] = (lambda f: dev(f, 3, *snapshots), 3)
    if FORMAT > 1:
        kinds["zookeeper-3"] = (lambda f: dev(f, 3, "--zookeeper"), 3)
    for kind, (run, replicas) in kinds.items():
        for how in ("stopped", "killed"):
            node = run(f"{kind}-{how}")
            try:
                fill(node.client, replicas)
            finally:
                node.end(how)
    if FORMAT >= 3:
        compacted("stopped")
        compacted("killed")
    if FORMAT == 4:
        quarantined()
    if FORMAT >= 4:
        refetching()
        stray()
        copied()
    if program_2:
        first_voter_behind(program_2)
    with tarfile.open(archive, "w:gz", format=tarfile.GNU_FORMAT) as tar:
        for folder in sorted(filter(os.path.isdir, os.listdir())):
            tar.add(folder, filter=anonymous)
