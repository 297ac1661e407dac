import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;
import java.util.List;
import java.util.StringJoiner;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.*;
import org.openapitools.client.model.*;
import org.openapitools.client.model.Error;

/** Calls a node through the generated Java client. The other programs print the same lines. */
public class Program {
  static void print(Object... words) {
    var line = new StringJoiner(" ");
    for (var word : words) line.add(String.valueOf(word));
    System.out.println(line);
  }

  public static void main(String[] args) throws Exception {
    var client = new ApiClient().setBasePath(args[0]).setReadTimeout(60_000);
    var keys = new KeysApi(client);
    var many = new ManyKeysApi(client);
    var admin = new AdministrationApi(client);
    var leases = new LeasesApi(client);
    var locks = new LocksApi(client);
    var node = new TheNodeApi(client);

    var put = keys.putKey("app/a", new PutRequest().value("1").ttl(new TtlOrKeep(600.0))).execute();
    print("ttl in a body", put.getTtlMs() > 0);
    put = keys.putKey("app/a", new PutRequest().value("2")).version(1L).ttl("3000000.5").execute();
    print("ttl in a query", put.getTtlMs() > 1L << 31);
    try {
      keys.putKey("app/a", new PutRequest().value("3")).version(1L).execute();
    } catch (ApiException error) {
      print("error", error.getCode(), Error.fromJson(error.getResponseBody()).getCode());
    }

    var binary = new PutRequest().value("/wD+").encoding(PutRequest.EncodingEnum.BASE64);
    keys.putKey("bytes", binary).execute();
    var got = keys.getKey("bytes").execute();
    var raw = keys.getKey("bytes").raw(true).buildCall(null).execute();
    if (raw.code() != 200) throw new ApiException(raw.code(), raw.body().string());
    var hex = HexFormat.of().formatHex(raw.body().bytes());
    print("bytes", got.getEncoding(), got.getValue(), hex);

    var compare = new Compare().key("app/a").op(Compare.OpEnum.GREATER_THAN).version(1L);
    var write = new Operation().put(new PutOperation().key("app/b").value("4"));
    var read = new Operation().get(new GetOperation().key("app/a"));
    var request = new TxnRequest().compare(List.of(compare)).success(List.of(write, read));
    var txn = many.transact(request).execute();
    var value = txn.getResults().get(1).getGet().getItems().get(0).getValue();
    print("transaction", txn.getSucceeded(), value);
    var list = many.listKeys().prefix("app/").limit(10L).execute().getItems();
    print("list", list.get(0).getKey(), list.get(1).getKey());
    var names = List.of(new BatchRequestKeysInner("app/b"), new BatchRequestKeysInner("none"));
    var batch = many.getKeys(new BatchRequest().keys(names)).execute().getItems();
    print("batch", batch.get(0).getValue(), batch.get(1) == null);

    var id = leases.grantLease(new LeaseRequest().ttl(600.0)).execute().getId();
    keys.putKey("leased", new PutRequest().value("5").lease(id)).execute();
    print("lease", leases.revokeLease(id.getActualInstance().toString()).execute().getDeleted());
    var lock = locks.takeLock("deploy", new LockRequest().ttl(600.0)).execute();
    print("lock", locks.releaseLock("deploy").token(lock.getToken()).execute().getReleased());

    admin.setQuota(new Quota().prefix("app/").maxKeys(10L)).execute();
    print("quota", admin.listQuotas().execute().getQuotas().get(0).getMaxKeys());
    var status = node.getStatus().execute();
    print("status", status.getRole(), status.getSpace().getQuota());
    print("overview", node.getOverview().execute().getHealth().getState());
    Files.move(admin.backup().execute().toPath(), Path.of(args[1]));
    System.exit(0); // The HTTP client's threads would idle for a minute.
  }
}
