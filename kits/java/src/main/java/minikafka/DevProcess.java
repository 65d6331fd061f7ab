package minikafka;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;

/** One run of {@code minikafka dev}. It ends with its standard input, so also with this JVM. */
final class DevProcess {
  private static final int LOG_LINES = 30;
  private final Path program = Program.find();
  private final Deque<String> log = new ArrayDeque<>();
  private final Process process;
  private final Thread drain;

  DevProcess(List<String> options) {
    List<String> command = new ArrayList<>(ownProcessGroup());
    command.add(program.toString());
    command.addAll(List.of("dev --ready-json --until-stdin-closes --steer loopback --metrics off".split(" ")));
    command.addAll(options);
    ProcessBuilder builder = new ProcessBuilder(command);
    builder.environment().keySet().removeIf(name -> name.startsWith("KAFKA_"));
    try {
      process = builder.start();
    } catch (IOException e) {
      throw new MiniKafkaException(program + " cannot be run: " + e.getMessage(), e);
    }
    drain = readLines(process.getErrorStream(), this::note, () -> {});
  }

  /** Java cannot make a process group. Both helpers replace themselves by the program: Linux has the first, and macOS the second. */
  private static List<String> ownProcessGroup() {
    return Program.onPath("setsid").map(setsid -> List.of(setsid.toString()))
        .or(() -> Program.onPath("perl").map(perl -> List.of(perl.toString(), "-e", "setpgrp; exec {$ARGV[0]} @ARGV or die $!")))
        .orElse(List.of());
  }

  /** Returns the ready line. After a failure, the process has ended. */
  Json awaitReady() {
    CompletableFuture<String> line = new CompletableFuture<>();
    readLines(process.getInputStream(), line::complete, () -> line.complete(""));
    try {
      Json ready = Json.parse(line.get(2, TimeUnit.MINUTES));
      Program.checkVersion(program, ready);
      return ready;
    } catch (MiniKafkaException e) {
      stop();
      throw e;
    } catch (InterruptedException | ExecutionException | TimeoutException | IllegalArgumentException | ClassCastException e) {
      if (e instanceof InterruptedException) Thread.currentThread().interrupt();
      stop();
      String lines = String.join("\n", log());
      if (lines.contains("unexpected argument") || lines.contains("unrecognized subcommand")) {
        throw new MiniKafkaException(program + " is too old: this kit needs minikafka " + Program.VERSION + ". It said: " + log().get(0));
      }
      String why = line.isDone() && !(e instanceof TimeoutException) ? "exit code " + process.exitValue() : e.toString();
      throw new MiniKafkaException(program + " did not start (" + why + "):\n" + lines);
    }
  }

  /** Waits even on an interrupted thread, as that of a test that has timed out is. */
  void stop() {
    try {
      process.getOutputStream().close();
    } catch (IOException e) {
      process.destroy();
    }
    if (process.onExit().completeOnTimeout(null, 30, TimeUnit.SECONDS).join() == null) process.destroyForcibly().onExit().join();
    try {
      drain.join(5_000);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  synchronized List<String> log() { return List.copyOf(log); }

  private synchronized void note(String line) {
    if (log.size() == LOG_LINES) log.removeFirst();
    log.addLast(Json.escape(line));
  }

  private Thread readLines(InputStream stream, Consumer<String> each, Runnable atEnd) {
    Thread thread = new Thread(() -> {
      try (BufferedReader lines = new BufferedReader(new InputStreamReader(stream, UTF_8))) {
        for (String line = lines.readLine(); line != null; line = lines.readLine()) each.accept(line);
      } catch (IOException e) {
        note("Cannot read minikafka's output: " + e);
      }
      atEnd.run();
    }, "minikafka-output");
    thread.setDaemon(true);
    thread.start();
    return thread;
  }
}
