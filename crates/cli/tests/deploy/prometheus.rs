//! The alerts and the Grafana board, in a real Prometheus that scrapes `rs2p demo`.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use rs2p_testkit::{Http, Process, rs2p, run};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::sandbox::{PROGRAM, ROOT, is_inside, items, read, read_yaml, text, until};

const ALERTS: &str = "deploy/prometheus/alerts.yml";
const TESTS: &str = "deploy/prometheus/alerts.test.yml";
const CONFIG: &str = "deploy/prometheus/prometheus.yml";

#[test]
#[ignore = "needs other programs: cargo xtask ci deploy runs it"]
fn every_alert_fires_in_a_unit_test() {
    if !is_inside() {
        return;
    }
    run(Command::new("promtool").args(["test", "rules", TESTS]).current_dir(ROOT));
    let (alerts, tests) = (read_yaml(ALERTS), read_yaml(TESTS));
    let cases =
        nested(&tests[0], "tests", "alert_rule_test").filter(|it| it["exp_alerts"][0].is_object());
    let fired: BTreeSet<_> = cases.map(|case| text(&case["alertname"])).collect();
    assert_eq!(fired, nested(&alerts[0], "groups", "rules").map(|it| text(&it["alert"])).collect());
}

#[test]
#[ignore = "needs other programs: cargo xtask ci deploy runs it"]
fn every_rule_and_query_finds_its_series_in_real_nodes() {
    if !is_inside() {
        return;
    }
    let (mut ring, ready) = start("demo 4 --kind chord");
    let (_dictionary, dictionary) = start("demo 2 --kind sync");
    let (_kad, kad) = start("kad --memory --listen 127.0.0.1:0 --http 127.0.0.1:0");
    let nodes = items(&ready["nodes"]).chain(items(&dictionary["nodes"])).chain([&kad]);
    let targets: Vec<_> = nodes.map(|node| text(&node["http"]).replace("http://", "")).collect();
    let token = fs::read_to_string(text(&ready["token_file"])).unwrap();
    let prometheus = Prometheus::start(&targets);
    // Some series begin with their first event.
    let server = Http::at(&targets[0]).with_token(token.trim());
    for (method, path, status) in
        [("PUT", "a", 200), ("GET", "a", 200), ("DELETE", "a", 200), ("GET", "b", 404)]
    {
        until("a command", || server.expect(status, method, &format!("/v1/kv/{path}"), ""));
    }
    ring.0.say("kill 4");

    let (alerts, tests) = (read_yaml(ALERTS), read_yaml(TESTS));
    let rules: Vec<_> = nested(&alerts[0], "groups", "rules").map(|it| text(&it["expr"])).collect();
    until("all rules to be evaluated, and an alert for the dead node", || {
        let loaded = prometheus.get("rules")?;
        let healthy = nested(&loaded, "groups", "rules").filter(|rule| rule["health"] == "ok");
        let mut alerts = healthy.clone().flat_map(|rule| items(&rule["alerts"]));
        let dead = json!({"alertname": "Rs2pNodeDown", "severity": "critical", "job": "rs2p", "instance": targets[3]});
        require(healthy.count() == rules.len() && alerts.any(|it| it["labels"] == dead), &loaded)
    });

    // Grafana's variables, as they are for "All".
    let board = read("deploy/grafana/rs2p.json").replace("$job", "rs2p").replace("$instance", ".*");
    let board: Value = serde_json::from_str(&board.replace("$__rate_interval", "5m")).unwrap();
    let queries: Vec<_> = nested(&board, "panels", "targets").collect();
    assert_eq!(queries.len(), board.to_string().matches("\"expr\"").count());
    let mut expressions: Vec<_> = rules.iter().map(|it| it.to_string()).collect();
    expressions.extend(queries.iter().map(|query| text(&query["expr"]).to_owned()));
    // An alert must not be tested with series that no node has.
    expressions.extend(
        nested(&tests[0], "tests", "input_series").map(|it| text(&it["series"]).to_owned()),
    );
    for variable in items(&board["templating"]["list"]).filter(|it| it["type"] == "query") {
        let arguments = text(&variable["query"]).strip_prefix("label_values(").unwrap();
        let (selector, label) = arguments.rsplit_once(", ").unwrap();
        expressions.push(format!("count by ({label} ({selector})"));
    }
    until("the series of all expressions", || {
        let mut series =
            prometheus.get(&format!("series?match[]={}", encoded("{job=\"rs2p\"}")))?;
        // Only nodes with a certificate have it, as `http::access` of the program's tests shows.
        let name = "rs2p_http_certificate_lifetime_seconds";
        series
            .as_array_mut()
            .unwrap()
            .push(json!({"__name__": name, "job": "rs2p", "instance": "tls"}));
        expressions.iter().try_for_each(|expression| check_names(expression, &series))
    });
    for query in queries {
        // A panel that hides zeros is empty while all is well.
        let expression = text(&query["expr"]).trim_end_matches(" > 0");
        let legend = query["legendFormat"].as_str().unwrap_or_default();
        until(expression, || {
            let data = prometheus.get(&format!("query?query={}", encoded(expression)))?;
            let labels = &data["result"][0]["metric"];
            let has_legend = between(legend, "{{", "}}").all(|label| labels[label].is_string());
            require(labels.is_object() && has_legend, &data)
        });
    }
}

#[test]
#[ignore = "needs other programs: cargo xtask ci deploy runs it"]
fn the_files_of_a_new_ring_scrape_a_member_over_tls() {
    if !is_inside() {
        return;
    }
    let (home, directory) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    run(&mut rs2p(PROGRAM, &home, &["network", "ring", "ring", "127.0.0.1,127.0.0.2,::1"]));
    let ring = home.path().join("ring");
    let tls = ring.join("member/tls").display().to_string();
    let _member = start(&format!(
        "chord --memory --http [::]:4480 --http-cert {tls}.crt --http-key {tls}.key"
    ));
    for file in ["prometheus.yml", "tls.crt"] {
        fs::copy(ring.join(file), directory.path().join(file)).unwrap();
    }
    let prometheus = Prometheus::start_in(directory);
    until("the metrics of all targets", || {
        let data = prometheus.get("query?query=rs2p_ready")?;
        require(items(&data["result"]).count() == 3, &data)
    });
}

#[test]
fn a_misspelt_metric_label_or_value_is_found() {
    let series = json!([{"__name__": "rs2p_a", "kind": "x"}, {"__name__": "rs2p_a", "kind": "y"}]);
    let right = r#"sum by (kind) (rate(rs2p_a{kind=~"x|y"}[5m])) > rs2p_a"#;
    assert_eq!(check_names(right, &series), Ok(()));
    for (from, to) in
        [("> rs2p_a", "> rs2p_b"), ("(kind)", "(kin)"), ("{kind", "{kin"), ("|y", "|z")]
    {
        assert!(check_names(&right.replace(from, to), &series).is_err(), "{to}");
    }
}

/// Whether the metrics, labels and values of an expression exist. Prometheus takes an unknown one for
/// an empty result, and an alert with it never fires.
fn check_names(expression: &str, series: &Value) -> Result<(), String> {
    let mut all = Vec::new();
    for (start, _) in expression.match_indices("rs2p_").chain(expression.match_indices("up{")) {
        let rest = &expression[start..];
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, rest) = rest.split_at(end.unwrap_or(rest.len()));
        let found: Vec<_> = items(series).filter(|it| it["__name__"] == name).collect();
        require(!found.is_empty(), format!("no metric {name}"))?;
        let matchers = rest.strip_prefix('{').map(|rest| rest.split_once('}').unwrap().0);
        for matcher in matchers.into_iter().flat_map(|it| it.split(',')) {
            let (label, values) = matcher.trim_end_matches('"').split_once('"').unwrap();
            let label = label.trim_matches([' ', '=', '!', '~']);
            // The unit tests choose their own instances and buckets.
            let is_free = ["instance", "le"].contains(&label);
            for value in values.split('|') {
                let has = |it: &&Value| it[label].as_str().is_some_and(|it| is_free || it == value);
                require(found.iter().any(has), format!("no {name} has {label}={value}"))?;
            }
        }
        all.extend(found);
    }
    let groups = between(expression, " by (", ")").chain(between(expression, " without (", ")"));
    groups.flat_map(|labels| labels.split(", ")).try_for_each(|label| {
        require(
            all.iter().any(|it| it[label].is_string()),
            format!("no label {label} in {expression}"),
        )
    })
}

/// Starts the program in a home of its own, and returns its event `ready`.
fn start(arguments: &str) -> ((Process, TempDir), Value) {
    let home = TempDir::new().unwrap();
    let mut command = rs2p(PROGRAM, &home, &Vec::from_iter(arguments.split(' ')));
    let process = Process::with_input(command.arg("--json").env("HOME", home.path()));
    let ready = process.object(|_| true);
    assert_eq!(ready["event"], "ready", "{ready}");
    ((process, home), ready)
}

struct Prometheus {
    server: Http,
    _process: (Process, TempDir),
}

impl Prometheus {
    /// With the configuration of the repository, but plain HTTP, other targets and shorter intervals.
    fn start(targets: &[String]) -> Self {
        let directory = TempDir::new().unwrap();
        let mut config = read_yaml(CONFIG).remove(0);
        config["global"] = json!({"scrape_interval": "2s", "evaluation_interval": "2s"});
        config["scrape_configs"][0]["static_configs"][0]["targets"] = json!(targets);
        config["scrape_configs"][0]
            .as_object_mut()
            .unwrap()
            .retain(|key, _| key != "scheme" && key != "tls_config");
        fs::write(directory.path().join("prometheus.yml"), config.to_string()).unwrap();
        Self::start_in(directory)
    }

    fn start_in(directory: TempDir) -> Self {
        /// Nothing else listens there in the test's network namespace.
        const ADDRESS: &str = "127.0.0.1:9090";
        fs::write(directory.path().join("alerts.yml"), read(ALERTS)).unwrap();
        let mut command = Command::new("prometheus");
        command.args([
            "--config.file=prometheus.yml",
            "--storage.tsdb.path=data",
            "--log.level=warn",
        ]);
        command.args(["--web.listen-address", ADDRESS]).current_dir(&directory);
        Self { server: Http::at(ADDRESS), _process: (Process::spawn(&mut command), directory) }
    }

    fn get(&self, path: &str) -> Result<Value, String> {
        let body = self.server.read(&format!("/api/v1/{path}"))?;
        Ok(serde_json::from_str::<Value>(&body).unwrap()["data"].take())
    }
}

/// The items of the lists `inner` of all items of the list `outer`.
fn nested<'a>(
    value: &'a Value,
    outer: &str,
    inner: &'a str,
) -> impl Iterator<Item = &'a Value> + Clone {
    items(&value[outer]).flat_map(move |it| items(&it[inner]))
}

fn between<'a>(text: &'a str, start: &'a str, end: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(start).skip(1).map(move |rest| rest.split_once(end).unwrap().0)
}

fn require(holds: bool, otherwise: impl ToString) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.to_string()) }
}

fn encoded(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}
