//! Key table entries for the client listeners, their buffers and the four-letter commands.

use super::row::*;

const THREADS: KeySupport =
    no_effect("connections run as tasks on a shared thread pool that is sized automatically");
const CACHE: KeySupport =
    no_effect("replies are encoded directly from the data tree, so there is no response cache");

table! {
    Area::ClientNet => {
        CLIENT_PORT: i64 =
            "clientPort" "" PORT, "" "port" WORKS, "Port for plaintext client connections. 0 selects any free port.";
        CLIENT_PORT_ADDRESS: String =
            "clientPortAddress" "" HOST, "" "" WORKS, "Address that the client port binds to. If unset, it binds to all addresses. Requires \
                 clientPort.";
        CLIENT_PORT_LISTEN_BACKLOG: i64 =
            "clientPortListenBacklog" "" from(-1), "-1" "connections" WORKS, "Listen backlog of the client port. -1 means 1024.";
        MAX_CLIENT_CNXNS: i64 =
            "maxClientCnxns" "" ANY_INT, "60" "connections" WORKS, reloadable, "Maximum number of connections from one IP address. 0 or less means unlimited. If the \
                 server is started without a configuration file, the default is 0.";
        MAX_CNXNS: i64 =
            "maxCnxns" "zookeeper.maxCnxns" ANY_INT, "0" "connections" WORKS, reloadable, "Maximum total number of connections per listener. 0 or less means unlimited.";
        CLIENT_TCP_KEEP_ALIVE: bool =
            "clientTcpKeepAlive" "zookeeper.clientTcpKeepAlive" BOOL, "false" "" WORKS, "Enable TCP keepalive on client connections.";
        "serverCnxnFactory" "zookeeper.serverCnxnFactory" class(&["org.apache.zookeeper.server.NIOServerCnxnFactory", "org.apache.zookeeper.server.NettyServerCnxnFactory"]), "org.apache.zookeeper.server.NIOServerCnxnFactory" "" no_effect("a single network layer handles both plaintext and TLS connections"), "Selects ZooKeeper's network layer. In Oxkeeper both names select the built-in one.";
        NIO_SESSIONLESS_CNXN_TIMEOUT: i64 =
            "nio.sessionlessCnxnTimeout" "zookeeper.nio.sessionlessCnxnTimeout" from(1), "10000" "ms" WORKS, "A connection without a session is closed once it has been idle for between one and two \
                 times this value.";
        "nio.numSelectorThreads" "zookeeper.nio.numSelectorThreads" from(1), "= depends on the number of cores" "threads" THREADS, "Number of selector threads in ZooKeeper's NIO layer.";
        "nio.numWorkerThreads" "zookeeper.nio.numWorkerThreads" from(0), "= twice the number of cores" "threads" THREADS, "Number of worker threads in ZooKeeper's NIO layer.";
        "nio.directBufferBytes" "zookeeper.nio.directBufferBytes" from(0), "65536" "bytes" THREADS, "Size of the write buffer of each NIO worker thread in ZooKeeper.";
        "nio.shutdownTimeout" "zookeeper.nio.shutdownTimeout" long(0), "5000" "ms" THREADS, "How long ZooKeeper waits for its NIO worker threads at shutdown.";
        "netty.advancedFlowControl.enabled" "zookeeper.netty.advancedFlowControl.enabled" BOOL, "false" "" no_effect("flow control is always on, so a connection is read only when its requests can be accepted"), "Enable manual flow control in ZooKeeper's Netty layer.";
        "intBufferStartingSizeBytes" "zookeeper.intBufferStartingSizeBytes" from(32), "1024" "bytes" no_effect("replies are built in reusable buffers"), "Initial size of a reply buffer.";
        "maxResponseCacheSize" "zookeeper.maxResponseCacheSize" ANY_INT, "400" "entries" CACHE, "Size of ZooKeeper's cache of getData replies.";
        "maxGetChildrenResponseCacheSize" "zookeeper.maxGetChildrenResponseCacheSize" ANY_INT, "400" "entries" CACHE, "Size of ZooKeeper's cache of getChildren replies.";
        FOUR_LETTER_WHITELIST: Vec<String> =
            "4lw.commands.whitelist" "zookeeper.4lw.commands.whitelist" LIST, "" "" WORKS, reloadable, "Four-letter commands to enable, or * for all of them. srvr and hlth are always enabled, and so is \
                 isro if readonlymode.enabled is true.";
        JUTE_MAXBUFFER_EXTRASIZE: i64 =
            "jute.maxbuffer.extrasize" "zookeeper.jute.maxbuffer.extrasize" raised(1024), "= jute.maxbuffer" "bytes" WORKS, "Amount by which a transaction may exceed jute.maxbuffer. Larger writes are rejected, \
                 because ZooKeeper could not read them.";
        MULTI_READ_MAX_OPS: i64 =
            "multiRead.maxOps" "zookeeper.multiRead.maxOps" ANY_INT, "0" "" WORKS, "Maximum number of operations in a multi-read. 0 or less means no limit. The default of \
                 ZooKeeper 3.9.7 is 1000.";
        MULTI_READ_MAX_RESPONSE_BYTES: i64 =
            "multiRead.maxResponseBytes" "zookeeper.multiRead.maxResponseBytes" long(i64::MIN), "0" "bytes" WORKS, "Maximum size of the data and names in the reply to a multi-read. 0 or less means \
                 no limit, except that of 64 MiB which applies to every reply.";
        PREFER_IPV4_STACK: bool =
            "" "java.net.preferIPv4Stack" BOOL, "false" "" WORKS, "Listen on IPv4 addresses only. If a \
                 configured listen address resolves to no IPv4 address of this machine, the server listens \
                 on IPv6 instead. Connections to other members try IPv4 first regardless of this setting.";
        JUTE_MAXBUFFER: i64 =
            "" "jute.maxbuffer" from(1), "1048575" "bytes" WORKS, "Maximum size of a client request.";
    }
}
