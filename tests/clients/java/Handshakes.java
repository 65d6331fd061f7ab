import java.io.InputStream;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLEngineResult.HandshakeStatus;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.TrustManagerFactory;

/**
 * Runs TLS handshakes in memory, with engines that are set up like Kafka's. For each, prints "accepted" or the reason
 * for the rejection.
 *
 * <p>Arguments: DIRECTORY PASSWORD HOST... The directory has root.pem, and for the host with the index N it has
 * N-server.p12 and possibly N-client.p12.
 */
public final class Handshakes {
    private static final int BUFFER_BYTES = 1 << 17;
    private static final int MAX_STEPS = 100;

    private Handshakes() {}

    public static void main(String[] args) throws Exception {
        Path directory = Path.of(args[0]);
        char[] password = args[1].toCharArray();
        for (int index = 0; index + 2 < args.length; index++) {
            Path clientStore = directory.resolve(index + "-client.p12");
            SSLEngine client = context(clientStore, password).createSSLEngine(args[index + 2], 9092);
            client.setUseClientMode(true);
            SSLParameters parameters = client.getSSLParameters();
            parameters.setEndpointIdentificationAlgorithm("https");
            client.setSSLParameters(parameters);

            SSLEngine server = context(directory.resolve(index + "-server.p12"), password).createSSLEngine();
            server.setUseClientMode(false);
            server.setNeedClientAuth(Files.exists(clientStore));

            System.out.println(verdict(client, server));
        }
    }

    private static SSLContext context(Path keystore, char[] password) throws Exception {
        KeyManager[] keyManagers = null;
        if (Files.exists(keystore)) {
            KeyManagerFactory keys = KeyManagerFactory.getInstance("PKIX");
            keys.init(KeyStore.getInstance(keystore.toFile(), password), password);
            keyManagers = keys.getKeyManagers();
        }

        KeyStore truststore = KeyStore.getInstance("PKCS12");
        truststore.load(null, null);
        try (InputStream root = Files.newInputStream(keystore.resolveSibling("root.pem"))) {
            truststore.setCertificateEntry("root", CertificateFactory.getInstance("X.509").generateCertificate(root));
        }
        TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(truststore);

        SSLContext context = SSLContext.getInstance("TLSv1.3");
        context.init(keyManagers, trust.getTrustManagers(), null);
        return context;
    }

    private static String verdict(SSLEngine client, SSLEngine server) {
        ByteBuffer toServer = ByteBuffer.allocate(BUFFER_BYTES);
        ByteBuffer toClient = ByteBuffer.allocate(BUFFER_BYTES);
        try {
            client.beginHandshake();
            server.beginHandshake();
            for (int steps = 0; steps < MAX_STEPS; steps++) {
                boolean isClientDone = step(client, toClient, toServer);
                boolean isServerDone = step(server, toServer, toClient);
                if (isClientDone && isServerDone) {
                    return "accepted";
                }
            }
        } catch (SSLException rejection) {
            return String.valueOf(rejection.getMessage()).replace('\n', ' ');
        }
        throw new IllegalStateException("the handshake does not end");
    }

    /** Does what the engine needs next, and returns whether its handshake is over. */
    private static boolean step(SSLEngine engine, ByteBuffer incoming, ByteBuffer outgoing) throws SSLException {
        switch (engine.getHandshakeStatus()) {
            case NEED_TASK -> engine.getDelegatedTask().run();
            case NEED_WRAP -> engine.wrap(ByteBuffer.allocate(0), outgoing);
            case NEED_UNWRAP, NEED_UNWRAP_AGAIN -> {
                engine.unwrap(incoming.flip(), ByteBuffer.allocate(BUFFER_BYTES));
                incoming.compact();
            }
            default -> { }
        }
        return engine.getHandshakeStatus() == HandshakeStatus.NOT_HANDSHAKING;
    }
}
