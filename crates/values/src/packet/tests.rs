//! Both forms of typed values, and versions of a type that read each other's values.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::time::Duration;

use serde::Deserialize;

use super::*;

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Service {
    port: u16,
    weight: u16,
}

const SERVICE: Service = Service { port: 8080, weight: 5 };

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum State {
    Down,
    Up(Service),
    Range(u8, u8),
    Moved { to: String },
    Tags(Vec<u8>),
}

fn states() -> [State; 5] {
    let moved = State::Moved { to: "x".into() };
    [State::Down, State::Up(SERVICE), State::Range(1, 2), moved, State::Tags(vec![7])]
}

fn convert<T: DeserializeOwned>(value: &impl Serialize) -> Result<T, ConvertError> {
    from_packet(to_packet(value).unwrap())
}

fn stored<T: DeserializeOwned>(bytes: &str) -> Result<T, ConvertError> {
    from_packet(rmpv::decode::read_value(&mut hex::decode(bytes).unwrap().as_slice()).unwrap())
}

fn assert_both_forms_are_read<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T) {
    assert_eq!(convert::<T>(&value).unwrap(), value);
    assert_eq!(from_packet::<T>(to_positional_packet(&value).unwrap()).unwrap(), value);
}

#[test]
fn fields_and_variants_are_written_by_name() {
    assert_eq!(
        to_packet(&states()).unwrap().to_string(),
        r#"["Down", {"Up": {"port": 8080, "weight": 5}}, {"Range": [1, 2]}, {"Moved": {"to": "x"}}, {"Tags": [7]}]"#
    );
}

#[test]
fn the_positional_values_of_earlier_releases_are_read() {
    assert_eq!(stored("92cd1f9005"), Ok(SERVICE));
    let samples = ["920090", "92019192cd1f9005", "9202920102", "920391a178", "9204919107"];
    for (bytes, state) in samples.into_iter().zip(states()) {
        let mut written = Vec::new();
        rmpv::encode::write_value(&mut written, &to_positional_packet(&state).unwrap()).unwrap();
        assert_eq!(hex::encode(written), bytes);
        assert_eq!(stored(bytes), Ok(state));
    }
}

#[test]
fn all_kinds_of_types_are_read_in_both_forms() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Unit;
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Newtype(Option<State>);
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Internal {
        Idle,
        Busy { jobs: u8 },
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "type", content = "data")]
    enum Adjacent {
        Idle,
        Busy(Service),
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Port(u16),
        Service(Service),
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Flat {
        address: SocketAddr,
        #[serde(flatten)]
        service: Service,
    }
    let address = SocketAddr::from(([10, 0, 0, 1], 80));
    assert_both_forms_are_read(BTreeMap::from([(1, states())]));
    assert_both_forms_are_read((Unit, (), Newtype(None), Newtype(Some(State::Down)), 'é', -1.5));
    assert_both_forms_are_read((address, Duration::from_millis(1500), Ok::<u8, String>(1)));
    assert_both_forms_are_read([Internal::Idle, Internal::Busy { jobs: 2 }]);
    assert_both_forms_are_read([Adjacent::Idle, Adjacent::Busy(SERVICE)]);
    assert_both_forms_are_read([Untagged::Port(1), Untagged::Service(SERVICE)]);
    assert_both_forms_are_read(Flat { address, service: SERVICE });
    assert_both_forms_are_read(Value::Array(vec![Value::Ext(1, vec![2]), Value::Binary(vec![3])]));
    assert_eq!(convert(&(i128::MIN, u128::MAX, 7)), Ok((i128::MIN, u128::MAX, 7_u128)));
}

#[test]
fn one_value_can_contain_both_forms() {
    let [_, up, range, ..] = states();
    let mixed = Value::Array(vec![to_packet(&up).unwrap(), to_positional_packet(&range).unwrap()]);
    assert_eq!(from_packet(mixed), Ok([up, range]));
}

#[test]
fn a_skipped_field_does_not_shift_the_others() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Limits {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        min: Option<u32>,
        max: Option<u32>,
    }
    let limits = Limits { min: None, max: Some(100) };
    assert_eq!(convert(&limits), Ok(limits));
}

#[test]
fn versions_of_a_struct_read_each_other() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Reordered {
        zone: Option<String>,
        weight: u16,
        port: u16,
    }
    #[derive(Debug, PartialEq, Deserialize)]
    struct Extended {
        #[serde(alias = "port")]
        number: u16,
        weight: u16,
        zone: Option<String>,
    }
    assert_eq!(convert(&SERVICE), Ok(Reordered { zone: None, weight: 5, port: 8080 }));
    assert_eq!(convert(&Reordered { zone: Some("a".into()), weight: 5, port: 8080 }), Ok(SERVICE));
    for value in [convert(&SERVICE), stored("92cd1f9005")] {
        assert_eq!(value, Ok(Extended { number: 8080, weight: 5, zone: None }));
    }
}

#[test]
fn versions_of_an_enum_read_each_other() {
    #[derive(Debug, PartialEq, Deserialize)]
    enum Later {
        Moved {
            port: Option<u16>,
            to: String,
        },
        Down,
        #[serde(other)]
        Unknown,
    }
    let [down, up, _, moved, _] = states();
    let expected = [Later::Down, Later::Unknown, Later::Moved { port: None, to: "x".into() }];
    assert_eq!(convert(&[down, up, moved]), Ok(expected));
}

#[test]
fn earlier_releases_read_named_structs_and_reject_named_enums() {
    let value = (SERVICE, SocketAddr::from(([10, 0, 0, 1], 80)), Duration::from_secs(1));
    assert_eq!(rmpv::ext::from_value(to_packet(&value).unwrap()).ok(), Some(value));
    for state in states() {
        assert!(rmpv::ext::from_value::<State>(to_packet(&state).unwrap()).is_err());
    }
}

#[test]
fn a_value_of_another_form_is_an_error_that_says_why() {
    let error = convert::<Service>(&BTreeMap::from([("port", 1)])).unwrap_err();
    assert_eq!(
        error.at(b"web\n").to_string(),
        r#"key "web\n": the value has another form than expected: missing field `weight`"#
    );
    let error = convert::<State>(&"\x1b[2J").unwrap_err().to_string();
    assert!(error.contains("unknown variant") && !error.contains('\x1b'), "{error}");
    assert!(convert::<Service>(&[1]).is_err() && convert::<Service>(&[1, 2, 3]).is_err());
    // Nil, 0, [], [0, [1]], [9, []], [1], "Up", {0: []}
    for bytes in ["c0", "00", "90", "92009101", "920990", "9101", "a25570", "810090"] {
        assert!(stored::<State>(bytes).is_err(), "{bytes}");
    }
}

#[test]
fn bytes_are_binary_and_are_read_wherever_they_stand() {
    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Blob { data: Vec<u8>, name: String },
    }
    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Text(String),
        Data(Vec<u8>),
    }
    for data in [Vec::new(), b"text".to_vec(), vec![0xff, 0]] {
        assert_eq!(to_packet(&data), Ok(Value::Binary(data.clone())));
        assert_eq!(from_packet(Value::Binary(data.clone())), Ok(data.clone()));
        let numbers = Value::Array(data.iter().copied().map(Value::from).collect());
        assert_eq!(from_packet(numbers), Ok(data.clone()), "as 0.1 has stored them");
        let tagged = Tagged::Blob { data: data.clone(), name: "a".into() };
        assert_eq!(from_packet(to_packet(&tagged).unwrap()), Ok(tagged));
        let untagged = Untagged::Data(data);
        assert_eq!(from_packet(to_packet(&untagged).unwrap()), Ok(untagged));
    }
    let bytes = |text: &str| Value::from(text.as_bytes());
    let of_python_2 =
        [("type", bytes("Blob")), ("data", Value::Array(Vec::new())), ("name", bytes("a"))];
    let of_python_2 = Value::Map(of_python_2.map(|(name, value)| (bytes(name), value)).into());
    assert_eq!(from_packet(of_python_2), Ok(Tagged::Blob { data: Vec::new(), name: "a".into() }));
}

#[test]
fn a_value_is_its_own_packet_and_other_types_are_written_as_rmp_serde_does() {
    #[derive(serde::Serialize)]
    struct Unit;
    #[derive(serde::Serialize)]
    enum Shape {
        Plain,
        One(char),
        Two(i8, f32),
        Named { wide: u128, unit: Unit, none: Option<()> },
    }
    let items =
        vec![1.into(), Value::Binary(vec![1]), Value::Ext(5, vec![2]), Value::F32(0.5), Value::Nil];
    let value = Value::Map(vec![
        ((-1).into(), Value::Array(items)),
        ("b".into(), Value::Array(vec![1.into()])),
    ]);
    assert_eq!(to_packet(&value), Ok(value.clone()));
    assert_eq!(from_packet(value.clone()), Ok(value));

    let named = Shape::Named { wide: 1 << 70, unit: Unit, none: None };
    let all = (
        [Shape::Plain, Shape::One('é'), Shape::Two(-1, 0.5), named],
        vec![1_u16],
        std::net::Ipv4Addr::LOCALHOST,
    );
    let mut bytes = Vec::new();
    let mut writer = rmp_serde::Serializer::new(&mut bytes).with_struct_map().with_human_readable();
    serde::Serialize::serialize(&all, &mut writer).unwrap();
    assert_eq!(to_packet(&all), Ok(rmpv::decode::read_value(&mut &bytes[..]).unwrap()));
}

#[test]
fn bytes_stay_bytes_where_serde_buffers_them() {
    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Any { value: Value },
    }
    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        List(Vec<u32>),
        Other(Value),
    }
    for bytes in [Vec::new(), b"text".to_vec(), vec![1, 200]] {
        let tagged = Tagged::Any { value: Value::Binary(bytes.clone()) };
        assert_eq!(convert(&tagged), Ok(tagged));
        let untagged = Untagged::Other(Value::Binary(bytes));
        assert_eq!(convert(&untagged), Ok(untagged));
    }
}

#[test]
fn bytes_are_read_as_any_list_that_takes_their_numbers() {
    #[derive(Debug, PartialEq, serde::Deserialize)]
    struct Id(u8);
    let bytes = vec![1_u8, 200];
    assert_eq!(convert(&bytes), Ok(vec![Id(1), Id(200)]));
    assert_eq!(convert(&bytes), Ok(vec![Some(1_u8), Some(200)]));
    assert_eq!(convert(&bytes), Ok([1_u32, 200]));
}
