import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.classfile.ClassFile;
import java.lang.classfile.ClassHierarchyResolver;
import java.lang.classfile.ClassTransform;
import java.lang.classfile.CodeTransform;
import java.lang.classfile.instruction.InvokeInstruction;
import java.lang.constant.ClassDesc;
import java.lang.reflect.Field;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;

/**
 * Runs Apache Kafka's command-line tools one after the other in this JVM. A request is a JSON line on stdin,
 * {"class","args","stdin"}. Its answer is a JSON line on stdout, {"code","text"}.
 */
public class Tools {
    private static class Ended extends Error {
        Ended() {
            super("the tool ended", null, false, false);
        }
    }

    /** The only System.out of this JVM, because some tools keep the first one that they see. Its target changes with each run. */
    private static class Redirected extends OutputStream {
        volatile ByteArrayOutputStream to = new ByteArrayOutputStream();

        @Override
        public void write(int b) {
            to.write(b);
        }

        @Override
        public void write(byte[] b, int from, int count) {
            to.write(b, from, count);
        }
    }

    /** The classes that call System.exit themselves, and not through a procedure that can be replaced. */
    private static final List<String> CALL_SYSTEM_EXIT = List.of(
        "net.sourceforge.argparse4j.impl.action.VersionArgumentAction",
        "net.sourceforge.argparse4j.internal.ArgumentParserImpl",
        "org.apache.kafka.tools.VerifiableConsumer",
        "org.apache.kafka.tools.VerifiableProducer",
        "org.apache.kafka.tools.VerifiableShareConsumer");

    private static volatile Integer code;

    /** Ends the tool, and keeps the JVM. */
    public static void exit(int status) {
        if (code == null) code = status;
        throw new Ended();
    }

    /** Loads a class, if this version of Apache Kafka has it, with calls of Tools.exit in place of System.exit. */
    private static void redirectExit(String name) throws IOException, ReflectiveOperationException {
        ClassLoader loader = Tools.class.getClassLoader();
        byte[] original;
        try (InputStream in = loader.getResourceAsStream(name.replace('.', '/') + ".class")) {
            if (in == null) return;
            original = in.readAllBytes();
        }

        CodeTransform redirect = (builder, element) -> {
            if (element instanceof InvokeInstruction call
                && call.owner().name().equalsString("java/lang/System") && call.name().equalsString("exit")) {
                builder.invokestatic(ClassDesc.of("Tools"), "exit", call.typeSymbol());
            } else {
                builder.with(element);
            }
        };
        // The default resolver would load the unchanged class.
        ClassFile files = ClassFile.of(ClassFile.ClassHierarchyResolverOption.of(ClassHierarchyResolver.ofResourceParsing(loader)));
        byte[] changed = files.transformClass(files.parse(original), ClassTransform.transformingMethodBodies(redirect));

        Method define = ClassLoader.class.getDeclaredMethod("defineClass", String.class, byte[].class, int.class, int.class);
        define.setAccessible(true);
        define.invoke(loader, name, changed, 0, changed.length);
    }

    /** Takes the shutdown hooks that a tool has registered. Otherwise they would run only at the end of the JVM. */
    @SuppressWarnings("unchecked")
    private static List<Runnable> ownHooks() throws ReflectiveOperationException {
        Field field = Class.forName("java.lang.ApplicationShutdownHooks").getDeclaredField("hooks");
        field.setAccessible(true);
        List<Runnable> own = new ArrayList<>();
        for (Thread hook : new ArrayList<>(((Map<Thread, Thread>) field.get(null)).keySet())) {
            if (hook.getName().endsWith("-shutdown-hook") && Runtime.getRuntime().removeShutdownHook(hook)) own.add(hook);
        }
        return own;
    }

    /** Calls a setter of Apache Kafka's class Exit, which has another package from 4.4 on. */
    private static void setOnExit(String setter, Consumer<Object[]> action) throws ReflectiveOperationException {
        Class<?> exit;
        try {
            exit = Class.forName("org.apache.kafka.common.utils.internals.Exit");
        } catch (ClassNotFoundException e) {
            exit = Class.forName("org.apache.kafka.common.utils.Exit");
        }
        for (Method method : exit.getMethods()) {
            if (!method.getName().equals(setter)) continue;
            method.invoke(null, Proxy.newProxyInstance(exit.getClassLoader(), method.getParameterTypes(), (proxy, called, given) -> {
                action.accept(given);
                return null;
            }));
        }
    }

    public static void main(String[] args) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream answers = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        Redirected redirected = new Redirected();
        PrintStream console = new PrintStream(redirected, true, StandardCharsets.UTF_8) {
            @Override
            public void close() {
                // The next tool needs it too.
                flush();
            }
        };
        System.setOut(console);
        System.setErr(console);
        List<Runnable> hooks = Collections.synchronizedList(new ArrayList<>());
        Consumer<Integer> end = Tools::exit;
        setOnExit("setExitProcedure", given -> end.accept((Integer) given[0]));
        setOnExit("setHaltProcedure", given -> end.accept((Integer) given[0]));
        setOnExit("setShutdownHookAdder", given -> hooks.add((Runnable) given[1]));
        for (String name : CALL_SYSTEM_EXIT) redirectExit(name);
        try {
            // zookeeper-shell does not use Exit.
            Class<?> services = Class.forName("org.apache.zookeeper.util.ServiceUtils");
            services.getMethod("setSystemExitProcedure", Consumer.class).invoke(null, end);
        } catch (ClassNotFoundException e) {
            // This version of Apache Kafka does not know ZooKeeper.
        }
        ObjectMapper json = new ObjectMapper();
        for (String line; (line = in.readLine()) != null; ) {
            JsonNode request = json.readTree(line);
            List<String> words = new ArrayList<>();
            request.get("args").forEach(word -> words.add(word.asText()));
            redirected.to = new ByteArrayOutputStream();
            System.setIn(new ByteArrayInputStream(request.get("stdin").asText().getBytes(StandardCharsets.UTF_8)));
            code = null;
            hooks.clear();
            try {
                Class.forName(request.get("class").asText()).getMethod("main", String[].class)
                    .invoke(null, (Object) words.toArray(new String[0]));
                if (code == null) code = 0;
            } catch (InvocationTargetException e) {
                if (!(e.getCause() instanceof Ended)) {
                    e.getCause().printStackTrace(console);
                    if (code == null) code = 1;
                }
            } catch (Exception | LinkageError e) {
                e.printStackTrace(console);
                if (code == null) code = 1;
            }
            hooks.addAll(ownHooks());
            for (Runnable hook : new ArrayList<>(hooks)) {
                try {
                    hook.run();
                } catch (RuntimeException | Ended e) {
                    console.println(e);
                }
            }
            console.flush();
            String text = redirected.to.toString(StandardCharsets.UTF_8);
            answers.println(json.writeValueAsString(Map.of("code", code, "text", text)));
        }
    }
}
