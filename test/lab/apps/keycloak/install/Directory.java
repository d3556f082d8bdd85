import com.unboundid.ldap.listener.InMemoryDirectoryServer;
import com.unboundid.ldap.listener.InMemoryDirectoryServerConfig;
import com.unboundid.ldap.listener.InMemoryListenerConfig;
import java.net.InetAddress;

/** Runs UnboundID's LDAP server on a single address. The arguments are the address and an LDIF file. */
public class Directory {
  public static void main(String[] args) throws Exception {
    var config = new InMemoryDirectoryServerConfig("dc=example");
    config.setListenerConfigs(InMemoryListenerConfig.createLDAPConfig("ldap", InetAddress.getByName(args[0]), 389, null));
    config.addAdditionalBindCredentials("cn=admin", "admin");

    var server = new InMemoryDirectoryServer(config);
    server.importFromLDIF(true, args[1]);
    server.startListening();
  }
}
