package shim;

import java.security.GeneralSecurityException;
import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.KeyPairGeneratorSpi;
import java.security.Provider;
import java.security.SecureRandom;
import java.security.Security;
import java.util.ArrayList;
import java.util.List;

/** Gives each test the RSA keys of the one before. To make them takes ten times as long as the rest of a test. */
public final class Keys extends KeyPairGeneratorSpi {
    private static final List<KeyPair> MADE = new ArrayList<>();
    /** The number of keys that the running test has. */
    private static int given;

    public static void install() {
        Provider provider = new Provider("shim", "1", "RSA keys that are used again") { };
        provider.put("KeyPairGenerator.RSA", Keys.class.getName());
        Security.insertProviderAt(provider, 1);
    }

    public static synchronized void nextTest() {
        given = 0;
    }

    private static synchronized KeyPair next() throws GeneralSecurityException {
        if (given == MADE.size()) {
            KeyPairGenerator usual = KeyPairGenerator.getInstance("RSA", "SunRsaSign");
            usual.initialize(2048);
            MADE.add(usual.generateKeyPair());
        }
        return MADE.get(given++);
    }

    @Override
    public void initialize(int bits, SecureRandom random) { }

    @Override
    public KeyPair generateKeyPair() {
        try {
            return next();
        } catch (GeneralSecurityException e) {
            throw new IllegalStateException(e);
        }
    }
}
