package minikafka;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.math.BigInteger;
import java.net.URL;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.security.DigestInputStream;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Arrays;
import java.util.Locale;
import java.util.Optional;

/** Finds the program. A file in a jar cannot be run, so that one is copied into a cache. */
final class Program {
  static final String VERSION = "0.3.0";
  private static final boolean IS_MAC = System.getProperty("os.name").startsWith("Mac");
  private static final String PLATFORM = (IS_MAC ? "macos" : System.getProperty("os.name").toLowerCase(Locale.ROOT)) + "-"
      + System.getProperty("os.arch").replace("x86_64", "amd64").replace("aarch64", "arm64");
  private static Path extracted;

  private Program() {}

  /** The system property {@code minikafka.NAME}, else the variable {@code MINIKAFKA_NAME}. */
  static Optional<String> setting(String name) {
    String variable = System.getenv("MINIKAFKA_" + name.toUpperCase(Locale.ROOT));
    return Optional.ofNullable(System.getProperty("minikafka." + name, variable)).filter(value -> !value.isEmpty());
  }

  static Path find() {
    Optional<Path> given = setting("bin").map(name -> Path.of(name).toAbsolutePath());
    if (given.isPresent() && !canRun(given.get())) throw new MiniKafkaException("MINIKAFKA_BIN is " + given.get() + ", which is not an executable file");
    return given.or(Program::packaged).or(() -> onPath("minikafka")).orElseThrow(() -> new MiniKafkaException(
        "The minikafka binary was not found. Add the dependency minikafka:minikafka-program:" + VERSION + ":" + PLATFORM
            + ", set MINIKAFKA_BIN, or put it on the PATH"));
  }

  static Optional<Path> onPath(String name) {
    return Arrays.stream(System.getenv().getOrDefault("PATH", "").split(File.pathSeparator))
        .map(folder -> Path.of(folder, name).toAbsolutePath()).filter(Program::canRun).findFirst();
  }

  /** Later releases keep the control API, so any version is accepted. */
  static void checkVersion(Object where, Json cluster) {
    if (cluster.get("version").text() != null) return;
    throw new MiniKafkaException(where + " reports no version; this kit needs minikafka " + VERSION + " or later");
  }

  private static boolean canRun(Path file) { return Files.isRegularFile(file) && Files.isExecutable(file); }

  private static synchronized Optional<Path> packaged() {
    String name = "/minikafka-program/" + PLATFORM;
    URL program = Program.class.getResource(name);
    if (program != null && extracted == null) {
      try (InputStream digest = Program.class.getResourceAsStream(name + ".sha256")) {
        extracted = extract(program, new String(digest.readAllBytes(), UTF_8).strip(), cache());
      } catch (IOException | NoSuchAlgorithmException e) {
        throw new MiniKafkaException("minikafka cannot be copied into " + cache() + ": " + e + ". Set XDG_CACHE_HOME to a directory that you own", e);
      }
    }
    return Optional.ofNullable(extracted);
  }

  private static Path cache() {
    Path given = Path.of(System.getenv().getOrDefault("XDG_CACHE_HOME", "")), home = Path.of(System.getProperty("user.home"));
    if (given.isAbsolute()) return given.resolve("minikafka");
    if (home.isAbsolute() && Files.isWritable(home)) return home.resolve(IS_MAC ? "Library/Caches/minikafka" : ".cache/minikafka");
    return Path.of(System.getProperty("java.io.tmpdir"), "minikafka-" + System.getProperty("user.name"));
  }

  /** A file gets its name only when it is complete, so any number of JVMs may do this at once. */
  static Path extract(URL program, String sha256, Path cache) throws IOException, NoSuchAlgorithmException {
    var onlyOwner = PosixFilePermissions.fromString("rwx------");
    if (!Files.isDirectory(cache)) Files.createDirectories(cache, PosixFilePermissions.asFileAttribute(onlyOwner));
    Path folder = cache.toRealPath(), target = folder.resolve("minikafka-" + sha256), part = Files.createTempFile(folder, "part", "");
    try {
      checkPrivate(folder, (Integer) Files.getAttribute(part, "unix:uid"));
      if (canRun(target)) return target;
      MessageDigest digest = MessageDigest.getInstance("SHA-256");
      try (InputStream in = new DigestInputStream(program.openStream(), digest); OutputStream out = Files.newOutputStream(part)) {
        in.transferTo(out);
      }
      if (!new BigInteger(1, digest.digest()).equals(new BigInteger(sha256, 16))) throw new IOException(program + " is damaged");
      try (FileChannel file = FileChannel.open(part, StandardOpenOption.WRITE)) { file.force(true); }
      Files.setPosixFilePermissions(part, onlyOwner);
      return Files.move(part, target, StandardCopyOption.ATOMIC_MOVE);
    } finally {
      Files.deleteIfExists(part);
    }
  }

  /** A folder above the cache may be root's, sticky like /tmp, or open to its group, as it is where each user has a group. */
  private static void checkPrivate(Path cache, int user) throws IOException {
    for (Path folder = cache; folder != null; folder = folder.getParent()) {
      int owner = (Integer) Files.getAttribute(folder, "unix:uid"), mode = (Integer) Files.getAttribute(folder, "unix:mode");
      boolean isSafe = folder.equals(cache) ? owner == user && (mode & 022) == 0 : (owner == user || owner == 0) && (mode & 01002) != 2;
      if (!isSafe) throw new IOException("another user can write to " + folder);
    }
  }
}
