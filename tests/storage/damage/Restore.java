import java.io.File;
import org.apache.zookeeper.server.ZKDatabase;
import org.apache.zookeeper.server.persistence.FileTxnSnapLog;

/** Loads each data directory as a ZooKeeper server does when it starts, and prints the outcome. */
public final class Restore {
    private Restore() {}

    public static void main(String[] directories) {
        for (String directory : directories) {
            try {
                ZKDatabase database = new ZKDatabase(new FileTxnSnapLog(new File(directory), new File(directory)));
                long last = database.loadDataBase();
                int children = database.getDataTree().getNode("/").getChildren().size();
                database.close();
                System.out.println("outcome " + last + " " + children);
            } catch (Exception | OutOfMemoryError refusal) {
                System.out.println("outcome refused");
            }
        }
    }
}
