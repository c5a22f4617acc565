import com.sun.security.auth.login.ConfigFile;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.TreeSet;
import javax.security.auth.login.AppConfigurationEntry;

/** Arguments: a directory with the JAAS files 0, 1, ..., their number, and section names. Prints a line for each file. */
public final class Sections {
    private Sections() {}

    public static void main(String[] args) {
        for (int number = 0; number < Integer.parseInt(args[1]); number++) {
            String[] names = Arrays.copyOfRange(args, 2, args.length);
            System.out.println("file " + describe(Path.of(args[0], Integer.toString(number)), names));
        }
    }

    private static String describe(Path path, String[] names) {
        ConfigFile file;
        try {
            file = new ConfigFile(path.toUri());
        } catch (SecurityException | IllegalArgumentException e) {
            return "refused";
        }
        StringBuilder out = new StringBuilder();
        for (String name : names) {
            AppConfigurationEntry[] modules = file.getAppConfigurationEntry(name);
            for (AppConfigurationEntry module : modules == null ? new AppConfigurationEntry[0] : modules) {
                String flag = module.getControlFlag().toString().replaceAll(".* ", "");
                TreeSet<String> options = new TreeSet<>();
                module.getOptions().forEach((key, value) -> options.add(hex(key) + "=" + hex((String) value)));
                out.append(name + "/" + hex(module.getLoginModuleName()) + "/" + flag + "/" + String.join(",", options) + ";");
            }
        }
        return out + ".";
    }

    private static String hex(String text) {
        return HexFormat.of().formatHex(text.getBytes(StandardCharsets.UTF_8));
    }
}
