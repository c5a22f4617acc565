import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.security.Provider;
import java.security.Security;
import java.util.Base64;

/** Prints every name and alias of the JDK's hash functions, each with its hash of "super:test". */
public final class Digests {
    public static void main(String[] args) throws Exception {
        byte[] text = "super:test".getBytes(StandardCharsets.UTF_8);
        for (Provider provider : Security.getProviders()) {
            for (String key : provider.stringPropertyNames()) {
                String name = key.replaceFirst("^(Alg\\.Alias\\.)?MessageDigest\\.", "");
                // A key with a space is an attribute of an algorithm.
                if (!name.equals(key) && !name.contains(" ")) {
                    byte[] hash = MessageDigest.getInstance(name).digest(text);
                    System.out.println("digest " + name + " " + Base64.getEncoder().encodeToString(hash));
                }
            }
        }
    }
}
