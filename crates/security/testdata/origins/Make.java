// Writes the key of openssl-3.p12 as Java does. make.sh runs it.
import java.io.*;
import java.security.*;
import java.security.cert.Certificate;
import javax.crypto.spec.SecretKeySpec;

public class Make {
    static final char[] STORE = "store-pw".toCharArray(), KEY = "key-pw".toCharArray();
    static Key key;
    static Certificate[] chain;

    static KeyStore with(KeyStore store, char[] keyPassword) throws Exception {
        store.load(null, null);
        if (keyPassword == null) store.setCertificateEntry("a", chain[0]);
        else store.setKeyEntry("a", key, keyPassword, chain);
        return store;
    }

    static void save(KeyStore store, String name) throws Exception {
        try (OutputStream file = new FileOutputStream(name)) {
            store.store(file, STORE);
        }
    }

    public static void main(String[] arguments) throws Exception {
        // Few rounds keep the tests quick.
        for (String use : new String[] {"keyPbe", "certPbe", "mac"}) System.setProperty("keystore.pkcs12." + use + "IterationCount", "100");
        Security.setProperty("jdk.jceks.iterationCount", "10000");
        KeyStore source = KeyStore.getInstance(new File("openssl-3.p12"), STORE);
        String alias = source.aliases().nextElement();
        key = source.getKey(alias, STORE);
        chain = source.getCertificateChain(alias);
        save(with(KeyStore.getInstance("PKCS12"), KEY), "key-password.p12");
        KeyStore secret = with(KeyStore.getInstance("PKCS12"), STORE);
        secret.setKeyEntry("s", new SecretKeySpec(new byte[16], "AES"), KEY, null);
        save(secret, "with-secret.p12");
        System.setProperty("keystore.pkcs12.keyProtectionAlgorithm", "PBEWithSHA1AndDESede");
        System.setProperty("keystore.pkcs12.certProtectionAlgorithm", "PBEWithSHA1AndRC2_40");
        System.setProperty("keystore.pkcs12.macAlgorithm", "HmacPBESHA1");
        save(with(KeyStore.getInstance("PKCS12"), STORE), "java-8.p12");
        System.setProperty("keystore.pkcs12.certProtectionAlgorithm", "NONE");
        System.setProperty("keystore.pkcs12.macAlgorithm", "NONE");
        save(with(KeyStore.getInstance("PKCS12"), null), "no-password.p12");
        save(with(KeyStore.getInstance("JCEKS"), KEY), "store.jceks");
        Class<?> bouncyCastle = Class.forName("org.bouncycastle.jce.provider.BouncyCastleProvider");
        save(with(KeyStore.getInstance("PKCS12", (Provider) bouncyCastle.getConstructor().newInstance()), STORE), "bouncy-castle.p12");
    }
}
