package minikafka;

import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Collectors;

/** What must have happened by the end of a test: each rule has fired, and each chain of calls has had its last call. */
final class Ledger {
  private final List<Rule> rules = new CopyOnWriteArrayList<>();
  private final Map<Object, AssertionError> unfinished = new ConcurrentHashMap<>();

  /** The error is made now, so that its stack trace shows the line of the test. */
  void begin(Object chain, String lack) { unfinished.put(chain, new AssertionError(lack)); }
  void finish(Object chain) { unfinished.remove(chain); }
  List<Rule> rules() { return rules; }
  void refresh() { rules.forEach(Rule::hits); }
  void releaseAll() { rules.forEach(Rule::release); }

  void check() {
    for (AssertionError error : unfinished.values()) throw error;
    String idle = rules.stream().filter(rule -> !rule.isOptional() && rule.hits() == 0).map(Rule::toString).collect(Collectors.joining("\n  "));
    if (!idle.isEmpty()) throw new AssertionError("A rule never fired, so its fault was not tested. To allow this, mark it optional():\n  " + idle);
  }

  void clear() {
    try {
      releaseAll();
    } finally {
      rules.clear();
      unfinished.clear();
    }
  }
}
