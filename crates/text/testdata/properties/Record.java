// Records what java.util.Properties makes of texts: java Record.java 400 > java.jsonl
// A line has a text and its pairs, or null if Java refuses it.
import java.io.StringReader;
import java.util.*;
import java.util.stream.Collectors;

public class Record {
    static final String[] PIECES = {
        "a", "b", "key", "=", "=", ":", " ", " ", "\t", "\f", "\n", "\n", "\r", "\r\n", "\\", "\\", "\\\\", "\\\n", "\\\r\n",
        "#", "!", "\\u00e9", "\\u003D", "\\ud834\\udd1e", "\\u12", "\\t", "\\n", "\u00fc", "\u000b", "\u0085", "\u00a0", "\"",
    };

    static String json(String text) {
        // Rust has no half of a character.
        return text.replaceAll("\\p{Cs}", "\ufffd").chars()
            .mapToObj(c -> c == '"' || c == '\\' ? "\\" + (char) c : c < 32 || c > 126 ? String.format("\\u%04x", c) : "" + (char) c)
            .collect(Collectors.joining("", "\"", "\""));
    }

    public static void main(String[] arguments) throws Exception {
        Random random = new Random(1);
        for (int left = Integer.parseInt(arguments[0]); left > 0; left--) {
            StringBuilder text = new StringBuilder();
            for (int pieces = 1 + random.nextInt(14); pieces > 0; pieces--) text.append(PIECES[random.nextInt(PIECES.length)]);
            Properties read = new Properties();
            String pairs;
            try {
                read.load(new StringReader(text.toString()));
                pairs = new TreeSet<>(read.stringPropertyNames()).stream()
                    .map(key -> json(key) + ":" + json(read.getProperty(key)))
                    .collect(Collectors.joining(",", "{", "}"));
            } catch (IllegalArgumentException refused) {
                pairs = "null";
            }
            System.out.println("[" + json(text.toString()) + "," + pairs + "]");
        }
    }
}
