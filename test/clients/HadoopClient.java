import java.io.ByteArrayOutputStream;
import java.io.FileNotFoundException;
import java.io.PrintStream;
import java.net.URI;
import java.nio.file.Files;
import java.util.Arrays;
import java.util.EnumSet;
import java.util.Random;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.BlockLocation;
import org.apache.hadoop.fs.CreateFlag;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileContext;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.FsShell;
import org.apache.hadoop.fs.Options;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.security.AccessControlException;
import org.apache.hadoop.security.UserGroupInformation;
import org.apache.hadoop.util.ToolRunner;

/**
 * Runs `hadoop fs` commands and the calls that Spark makes, and checks their results on a mount.
 * Arguments: the gateway's URL, an empty directory, its path on the mount, and a pause in seconds.
 */
public class HadoopClient {
  static final String NAME = "é 数据😀+a=b;c%41&.txt";
  static final Configuration conf = new Configuration();
  static String root;
  static java.nio.file.Path mounted;
  static FileSystem fs;

  public static void main(String[] args) throws Exception {
    conf.set("fs.defaultFS", args[0]);
    root = args[1];
    mounted = java.nio.file.Path.of(args[2]);
    fs = FileSystem.get(conf);
    copyAndList();
    changeAndRemove();
    readAndWriteAsSparkDoes(Integer.parseInt(args[3]));
    actAsAnotherUser();
  }

  static void copyAndList() throws Exception {
    Files.createDirectories(java.nio.file.Path.of("tree/sub/empty"));
    Files.writeString(java.nio.file.Path.of("tree/a"), "12345");
    Files.writeString(java.nio.file.Path.of("tree/sub", NAME), "text");
    shell("-put", "tree", root);
    equal("text", Files.readString(mounted.resolve("tree/sub/" + NAME)));
    String tree = root + "/tree";
    equal("text", shell("-cat", tree + "/sub/" + NAME));
    equal("text", shell("-cat", tree + "/*/é*"));
    String listing = shell("-ls", "-R", tree);
    equal(4L, listing.lines().count());
    matches("(?s).* daemon +daemon +4 .*/sub/\\Q" + NAME + "\\E\n.*", listing);
    matches("(?s)5 +15 +\\S+/a\n4 +12 +\\S+/sub\n", shell("-du", tree));
    matches("9 +27 .*\n", shell("-du", "-s", tree));
    matches(" +3 +2 +9 .*\n", shell("-count", tree));
    matches(" +none +inf +none +inf .*\n", shell("-count", "-u", tree));
    matches("(?s)Filesystem.*\nwebhdfs\\S+ +[1-9].*", shell("-df", root));
    equal(tree + "/a\n", shell("-find", tree, "-name", "a"));
    // HDFS gives the same checksum for these bytes.
    matches(".*\tMD5-of-0MD5-of-512CRC32C\t0+20+f6dc92a27fc289735564a87222f0d94c\n", shell("-checksum", tree + "/a"));
    shell("-get", tree, "fetched");
    equal("text", Files.readString(java.nio.file.Path.of("fetched/sub", NAME)));
    shell("-cp", "-p", tree, root + "/copy");
    equal("text", Files.readString(mounted.resolve("copy/sub/" + NAME)));
    equal(true, Files.isDirectory(mounted.resolve("copy/sub/empty")));
  }

  static void changeAndRemove() throws Exception {
    String file = root + "/x/ü/" + NAME;
    shell("-mkdir", "-p", root + "/x/ü");
    shell("-mv", root + "/copy/a", file);
    shell("-appendToFile", "tree/a", file);
    shell("-truncate", "7", file);
    equal("1234512", shell("-tail", file));
    shell("-chmod", "-R", "750", root + "/x");
    shell("-setrep", "2", file);
    equal("750 2 7\n", shell("-stat", "%a %r %b", file));
    shell("-put", "-f", "tree/a", root + "/tree/a");
    shell("-touchz", root + "/x/zero");
    equal("MD5-of-0MD5-of-0CRC32", fs.getFileChecksum(new Path(root, "x/zero")).getAlgorithmName());
    try (var large = new java.io.RandomAccessFile(mounted.resolve("x/zero").toFile(), "rw")) {
      large.setLength(129 << 20);
    }
    equal("MD5-of-262144MD5-of-512CRC32C", fs.getFileChecksum(new Path(root, "x/zero")).getAlgorithmName());
    shell("-rm", file);
    shell("-rmdir", root + "/x/ü");
    shell("-rm", "-r", root + "/x");
    equal(false, Files.exists(mounted.resolve("x")));
    matches("(?s).*No such file.*", run(1, "-rm", file));
    matches("(?s).*Permission denied.*", run(1, "-mkdir", "/forbidden"));
    shell("-Dfs.trash.interval=60", "-rm", "-r", root + "/copy");
    equal(false, Files.exists(mounted.resolve("copy")));
    equal("text", shell("-cat", "/user/daemon/.Trash/Current" + root + "/copy/sub/" + NAME));
  }

  static void readAndWriteAsSparkDoes(int pauseSeconds) throws Exception {
    byte[] data = new byte[5 << 20];
    new Random(1).nextBytes(data);
    Path part = new Path(root, "out/_temporary/part-0"), result = new Path(root, "out/résultat");
    try (FSDataOutputStream out = fs.create(part)) {
      out.write(data, 0, 100_000);
      out.hflush();
      Thread.sleep(pauseSeconds * 1000L);
      out.write(data, 100_000, data.length - 100_000);
    }
    fs.create(result).close();
    fs.createNonRecursive(result, null, EnumSet.of(CreateFlag.CREATE, CreateFlag.OVERWRITE), 4096,
        (short) 1, 1 << 20, null).close();
    refused(FileNotFoundException.class,
        () -> fs.createNonRecursive(new Path(root, "no/f"), false, 4096, (short) 1, 1 << 20, null));
    FileContext.getFileContext(conf).rename(part, result, Options.Rename.OVERWRITE);
    equal(true, Arrays.equals(data, Files.readAllBytes(mounted.resolve("out/résultat"))));
    try (FSDataInputStream in = fs.open(result)) {
      for (int offset : new int[] {data.length - 8, 4, 3 << 20}) {
        byte[] piece = new byte[8];
        in.readFully(offset, piece);
        equal(true, Arrays.equals(piece, Arrays.copyOfRange(data, offset, offset + 8)));
      }
    }
    BlockLocation[] blocks = fs.listFiles(result.getParent(), true).next().getBlockLocations();
    equal(1, blocks.length);
    equal((long) data.length, blocks[0].getLength());
    equal("[node0, node1, node2]", Arrays.toString(blocks[0].getHosts()));
    matches("/rack1/node1.*", blocks[0].getTopologyPaths()[1]);
  }

  static void actAsAnotherUser() throws Exception {
    URI uri = fs.getUri();
    refused(AccessControlException.class, () -> FileSystem.get(uri, conf, "bin").listStatus(new Path(root)));
    UserGroupInformation proxied = UserGroupInformation.createProxyUser("bin", UserGroupInformation.getLoginUser());
    refused(AccessControlException.class, () -> proxied.doAs(
        (java.security.PrivilegedExceptionAction<Object>) () -> FileSystem.get(uri, conf).listStatus(new Path(root))));
  }

  static String shell(String... words) throws Exception {
    return run(0, words);
  }

  /** Returns what the command has printed. */
  static String run(int status, String... words) throws Exception {
    PrintStream out = System.out, err = System.err;
    ByteArrayOutputStream printed = new ByteArrayOutputStream();
    System.setOut(new PrintStream(printed, true, "UTF-8"));
    System.setErr(System.out);
    int got;
    try {
      got = ToolRunner.run(new Configuration(conf), new FsShell(), words);
    } finally {
      System.setOut(out);
      System.setErr(err);
    }
    String text = printed.toString("UTF-8");
    if (got != status) throw new AssertionError(String.join(" ", words) + ": status " + got + ": " + text);
    return text;
  }

  static void refused(Class<?> wanted, java.util.concurrent.Callable<?> call) throws Exception {
    try {
      call.call();
    } catch (Exception error) {
      if (wanted.isInstance(error)) return;
      throw error;
    }
    throw new AssertionError("expected " + wanted.getName());
  }

  static void equal(Object wanted, Object got) {
    if (!wanted.equals(got)) throw new AssertionError("expected " + wanted + ", got " + got);
  }

  static void matches(String pattern, String got) {
    if (!got.matches(pattern)) throw new AssertionError("expected " + pattern + ", got " + got);
  }
}
