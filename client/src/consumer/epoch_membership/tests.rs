//! Golden scripts: what a member does after each event.
//!
//! `epochs.txt` has blocks of events, each followed by `---` and the steps that follow. Topics have letters
//! as ids. `UPDATE_SCRIPTS=1` writes the file anew with the current steps.

use super::super::subscription::Pattern;
use super::*;

const FILE: &str = "src/consumer/epoch_membership/epochs.txt";
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(300);
const INTERVAL: Duration = Duration::from_secs(5);

struct World {
    member: EpochMembership,
    start: Instant,
    now: Instant,
}

fn id(letter: char) -> Uuid {
    Uuid::from_u128(u128::from(letter as u32))
}

/// Reads `a0,a1`.
fn partitions(text: &str) -> Partitions {
    let partition = |word: &str| (id(word.chars().next().unwrap()), word[1..].parse().unwrap());
    text.split(',').filter(|word| !word.is_empty()).map(partition).collect()
}

fn letter(id: &Uuid) -> char {
    char::from_u32(id.as_u128() as u32).unwrap()
}

fn list<T: ToString>(things: impl IntoIterator<Item = T>) -> String {
    things.into_iter().map(|thing| thing.to_string()).collect::<Vec<_>>().join(",")
}

impl World {
    fn new(is_static: bool) -> Self {
        let now = Instant::now();
        let member = EpochMembership::new("me".to_owned(), is_static, MAX_POLL_INTERVAL, now);
        Self { member, start: now, now }
    }

    /// Does what a line of the script says. Returns the steps up to one that needs a response or time.
    fn run(&mut self, line: &str) -> Vec<String> {
        let mut words = line.split(' ');
        let (event, words) = (words.next().unwrap(), words.collect::<Vec<_>>());
        let named = |name: &str| words.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
        match event {
            "member" => *self = Self::new(words == ["static"]),
            "after" => self.now += Duration::from_secs(words[0].parse().unwrap()),
            "polled" => self.member.polled(self.now),
            "subscribe" => {
                let topics = words.iter().map(|topic| (*topic).to_owned()).collect();
                self.member.subscribe(Subscription::Topics(topics));
            }
            "pattern" => self.member.subscribe(Subscription::Pattern(Pattern::new(words[0]).unwrap())),
            "answer" => {
                let epoch = named("epoch").unwrap().parse().unwrap();
                let target = named("target").map(partitions);
                self.member.beaten(HeartbeatResult { epoch, interval: INTERVAL, target }, self.now);
            }
            "refused" => {
                let code = match words[0] {
                    "fenced" => ErrorCode::FENCED_MEMBER_EPOCH,
                    "unknown" => ErrorCode::UNKNOWN_MEMBER_ID,
                    _ => ErrorCode::UNRELEASED_INSTANCE_ID,
                };
                if let Err(code) = self.member.rejected(code) {
                    return vec![format!("  the group refuses it: {code:?}")];
                }
            }
            "no-answer" => self.member.failed(self.now + Duration::from_secs(1)),
            "named" => {
                let name = |word: &&str| (id(word.chars().next().unwrap()), word[2..].to_owned());
                self.member.named(words.iter().map(name), self.now + Duration::from_secs(1));
            }
            "released" => self.member.released(),
            "left" => self.member.left(),
            other => panic!("{other} is no event"),
        }
        let mut steps = Vec::new();
        loop {
            let step = self.member.next(self.now);
            steps.push(format!("  {}", self.show(&step)));
            if !matches!(step, EpochStep::Assign(_) | EpochStep::Release(..)) {
                return steps;
            }
        }
    }

    fn show(&self, step: &EpochStep) -> String {
        match step {
            EpochStep::Heartbeat(beat) => {
                let mut line = format!("heartbeat epoch={}", beat.epoch);
                if beat.is_full {
                    line.push_str(" full");
                }
                match &beat.subscription {
                    Some(Subscription::Topics(topics)) => line.push_str(&format!(" topics={}", list(topics))),
                    Some(Subscription::Pattern(pattern)) => {
                        line.push_str(&format!(" pattern={}", pattern.text()))
                    }
                    None => {}
                }
                if let Some(partitions) = &beat.partitions {
                    let partitions =
                        partitions.iter().map(|(topic, index)| format!("{}{index}", letter(topic)));
                    line.push_str(&format!(" partitions={}", list(partitions)));
                }
                line
            }
            EpochStep::Leave(epoch) => format!("leave epoch={epoch}"),
            EpochStep::Name(topics) => format!("name {}", list(topics.iter().map(letter))),
            EpochStep::Release(partitions, release) => format!("release {} {release:?}", list(partitions)),
            EpochStep::Assign(partitions) => {
                format!("assign {} as epoch {}", list(partitions), self.member.credentials().generation)
            }
            EpochStep::Wait(None) => "wait".to_owned(),
            EpochStep::Wait(Some(until)) => format!("wait until {} s", (*until - self.start).as_secs()),
        }
    }
}

#[test]
fn consumer_protocol_membership_matches_its_golden_scripts() {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(FILE);
    let text = std::fs::read_to_string(&path).unwrap();
    let mut world = World::new(false);
    let blocks = text.trim_end().split("\n\n").map(|block| {
        let events: Vec<&str> = block.lines().take_while(|line| *line != "---").collect();
        let steps = events.iter().filter(|line| !line.starts_with('#')).flat_map(|event| world.run(event));
        let steps: Vec<String> = steps.collect();
        format!("{}\n---\n{}\n", events.join("\n"), steps.join("\n"))
    });
    let actual = blocks.collect::<Vec<_>>().join("\n");
    if std::env::var_os("UPDATE_SCRIPTS").is_some() {
        std::fs::write(&path, actual).unwrap();
    } else {
        assert_eq!(actual, text);
    }
}
