//! Runs YARN, HBase and Kafka with Kerberos and the generated client settings. The tutorial's own test covers
//! ZKFC.

use super::site::{ADMIN, NAMENODE, Site};
use super::{THREE, install};
use crate::need;
use crate::support::actor::Actor;
use crate::support::cache;
use crate::support::skip::not_run;

const JAVA: &str = "exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -Xmx256m";
const CREATE_KEYTABS: &str = "for name in {yarn,hbase,kafka}/nn1.example.com bob; do
        kadmin.local addprinc -randkey $name
        kadmin.local ktadd -k ${name%/*}.keytab $name
        scp ${name%/*}.keytab nn1.example.com:/etc/security/keytabs/
    done";
const CONFIGURE_BROKER: &str = r#"cat /etc/oxkeeper-clients/kafka/jaas.conf - > broker.jaas <<END
KafkaServer { com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true
    keyTab="/etc/security/keytabs/kafka.keytab" principal="kafka/nn1.example.com"; };
END
cat /etc/oxkeeper-clients/kafka/server.properties - > broker.properties <<END
broker.id=1
log.dirs=$HOME/topics
log.cleaner.enable=false
listeners=SASL_PLAINTEXT://nn1.example.com:9092
security.inter.broker.protocol=SASL_PLAINTEXT
sasl.kerberos.service.name=kafka
zookeeper.connection.timeout.ms=60000
END"#;

#[test]
fn yarn_hbase_and_kafka_work_with_the_generated_settings() {
    let part = "the generated settings for YARN, HBase and Kafka";
    if !crate::support::size::is_full() {
        return not_run(part, "`make hadoop` runs it");
    }
    let hbase_jars = need!(part, cache::jars("hbase-2.5.11"));
    let kafka_jars = need!(part, cache::jars("kafka-3.9.1"));
    let mut site = need!(part, Site::start(&THREE));
    site.set("HBASE_JARS", format!("{}/*", hbase_jars.display()));
    site.set("KAFKA_JARS", format!("{}:{}/*", cache::java_conf().display(), kafka_jars.display()));
    site.set("SOURCES", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/clients/hadoop"));
    site.step(&[ADMIN], "generate");
    install(&mut site);
    site.run(ADMIN, CREATE_KEYTABS);
    site.run(NAMENODE, r#"javac -J-XX:TieredStopAtLevel=1 -proc:none -cp "$CLASSPATH:$HBASE_JARS" -d . "$SOURCES"/{Rm,Base}.java"#);
    yarn(&site);
    hbase(&site);
    kafka(&site);
}

fn assert_owner(site: &Site, path: &str, user: &str) {
    site.wait_for(ADMIN, &format!("sh ensemble/shell.sh getAcl {path}"), &format!("'sasl,'{user}\n"));
}

/// Starts a class with a component's generated files. Start scripts source `env.sh` more than once.
fn start(site: &Site, component: &str, arguments: &str) -> Actor {
    let folder = format!("/etc/oxkeeper-clients/{component}");
    let script = format!(
        "export KRB5CCNAME=$HOME/tickets; . {folder}/env.sh; . {folder}/env.sh
         {JAVA} -cp \".:{folder}:$CLASSPATH:$HBASE_JARS\" {arguments} hadoop.security.authentication=kerberos"
    );
    Actor::start(component, site.shell(NAMENODE, &script), &site.folder(NAMENODE))
}

fn yarn(site: &Site) {
    let settings = [
        "principal=yarn/nn1.example.com@EXAMPLE.COM",
        "keytab=/etc/security/keytabs/yarn.keytab",
        "ha.enabled=true",
        "ha.rm-ids=rm1,rm2",
        "ha.id=rm1",
        "hostname.rm1=nn1.example.com",
        "hostname.rm2=admin.example.com",
        "cluster-id=cluster",
        "zk-timeout-ms=40000",
        "recovery.enabled=true",
        "store.class=org.apache.hadoop.yarn.server.resourcemanager.recovery.ZKRMStateStore",
        "scheduler.class=org.apache.hadoop.yarn.server.resourcemanager.scheduler.fifo.FifoScheduler",
    ];
    let settings = settings.map(|setting| format!("yarn.resourcemanager.{setting}")).join(" ");
    let mut manager = start(site, "yarn", &format!("$YARN_RESOURCEMANAGER_OPTS Rm {settings}"));
    manager.wait_for_line("active");
    manager.ask("store 1", "asked");
    assert_eq!(manager.ask("keys", "keys"), "[1]");
    assert_owner(site, "/rmstore/ZKRMStateRoot", "yarn");
    assert_owner(site, "/yarn-leader-election/cluster/ActiveStandbyElectorLock", "yarn");
}

fn hbase(site: &Site) {
    let mut master = start(
        site,
        "hbase",
        "$HBASE_OPTS $HBASE_MASTER_OPTS Base master=true hbase.security.authentication=kerberos \
         hbase.zookeeper.client.keytab.file=/etc/security/keytabs/hbase.keytab \
         hbase.zookeeper.client.kerberos.principal=hbase/nn1.example.com@EXAMPLE.COM",
    );
    master.ask("create /hbase/meta-region-server", "created");
    assert_owner(site, "/hbase/meta-region-server", "hbase");

    site.run(
        NAMENODE,
        "cd /etc/security/keytabs; kinit -c ~/tickets -kt bob.keytab bob; rm {bob,hbase}.keytab",
    );
    let mut user = start(site, "hbase", "$HBASE_OPTS Base hbase.security.authentication=kerberos");
    assert_eq!(user.ask("read /hbase/meta-region-server", "reads"), "x");
    assert_eq!(user.ask("delete /hbase/meta-region-server", "deletes"), "NOAUTH");
}

fn kafka(site: &Site) {
    site.run(NAMENODE, CONFIGURE_BROKER);
    let script = format!(
        "KAFKA_OPTS=-Djava.security.auth.login.config=broker.jaas; . /etc/oxkeeper-clients/kafka/env.sh
         {JAVA} $KAFKA_OPTS -cp \"$KAFKA_JARS\" kafka.Kafka broker.properties > broker.log 2>&1 &"
    );
    site.run(NAMENODE, &script);
    site.wait_for(NAMENODE, "cat broker.log", "[KafkaServer id=1] started");
    assert_owner(site, "/kafka/brokers/ids/1", "kafka");
}
