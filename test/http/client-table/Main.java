import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublisher;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Scanner;

/** Java's default HttpClient. clients.ts describes the input and the output. */
public class Main {
  static final HttpClient CLIENT = HttpClient.newHttpClient();

  static BodyPublisher bodyOf(String mode, String file) throws IOException {
    if (file.isEmpty()) return BodyPublishers.noBody();
    byte[] content = Files.readAllBytes(Path.of(file));
    if (!mode.equals("chunked")) return BodyPublishers.ofByteArray(content);
    return BodyPublishers.ofInputStream(() -> new ByteArrayInputStream(content));
  }

  static String send(String mode, String method, String url, String file, String header)
      throws IOException, InterruptedException {
    var request = HttpRequest.newBuilder(URI.create(url)).method(method, bodyOf(mode, file));
    request.header("Content-Type", "application/json");
    if (!header.isEmpty()) request.headers(header.split(": "));
    if (!mode.equals("lines")) {
      var response = CLIENT.send(request.build(), BodyHandlers.ofString());
      return response.statusCode() + " " + response.body().strip();
    }
    CLIENT.send(request.build(), BodyHandlers.ofLines()).body().forEach(System.out::println);
    return "end of stream";
  }

  public static void main(String[] arguments) throws InterruptedException {
    var requests = new Scanner(System.in);
    while (requests.hasNextLine()) {
      String[] fields = requests.nextLine().split("\\|", -1);
      try {
        System.out.println(send(fields[0], fields[1], fields[2], fields[3], fields[4]));
      } catch (IOException | UncheckedIOException error) {
        System.out.println("error " + error);
      }
    }
  }
}
