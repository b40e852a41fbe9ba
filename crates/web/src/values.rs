//! Values of JavaScript as those of the dictionary, and back. A value that would not come back as it
//! was is refused.

use std::collections::BTreeSet;

use js_sys::{Array, BigInt, Date, JsString, Map, Object, Reflect, Uint8Array};
use rs2p_wire::{Limits, Value};
use wasm_bindgen::{JsCast as _, JsError, JsValue};

use crate::timestamp;

/// `null` is no value. `undefined` is refused, or a misspelt property would delete a key on all nodes.
pub(crate) fn from_js(value: &JsValue) -> Result<Value, JsError> {
    let Limits { depth, mut items, .. } = Limits::default();
    read(value, depth, &mut items).map_err(|reason| JsError::new(&reason))
}

/// `depth` and `items` are what is left of the limits.
fn read(value: &JsValue, depth: u16, items: &mut u32) -> Result<Value, String> {
    let depth = depth.checked_sub(1).ok_or("the value is nested too deeply, or contains itself")?;
    *items = items.checked_sub(1).ok_or("the value has too many items")?;
    if value.is_null() {
        return Ok(Value::Nil);
    }
    if let Some(value) = value.as_bool() {
        return Ok(value.into());
    }
    if let Some(number) = value.as_f64() {
        let whole = number as i64;
        // By their bits, so that -0 stays a float.
        let is_whole =
            (whole as f64).to_bits() == number.to_bits() && whole.unsigned_abs() <= EXACT;
        return Ok(if is_whole { whole.into() } else { number.into() });
    }
    if let Some(text) = value.dyn_ref::<JsString>() {
        // The conversion replaces half a surrogate pair with this character.
        let converted = String::from(text);
        if converted.contains(char::REPLACEMENT_CHARACTER) && !text.is_valid_utf16() {
            return Err("a string contains half a surrogate pair: use toWellFormed()".to_owned());
        }
        return Ok(converted.into());
    }
    if value.is_bigint() {
        return read_bigint(value);
    }
    if let Some(bytes) = value.dyn_ref::<Uint8Array>() {
        let Some(kind) = Reflect::get(value, &EXT_TYPE.into()).ok().filter(|it| !it.is_undefined())
        else {
            return Ok(Value::Binary(bytes.to_vec()));
        };
        let kind = kind.as_f64().filter(|kind| f64::from(*kind as i8) == *kind);
        let kind = kind.ok_or("extType must be an integer from -128 to 127")?;
        return Ok(Value::Ext(kind as i8, bytes.to_vec()));
    }
    if let Some(date) = value.dyn_ref::<Date>() {
        let millis = Some(date.get_time()).filter(|millis| millis.is_finite());
        let millis = millis.ok_or("an invalid Date cannot be stored")?;
        return Ok(Value::Ext(timestamp::TYPE, timestamp::encode(millis as i64)));
    }
    if let Some(list) = value.dyn_ref::<Array>() {
        let values = list.iter().map(|value| read(&value, depth, items));
        return values.collect::<Result<_, _>>().map(Value::Array);
    }
    if !is_plain_object(value) {
        return Err(refusal(value));
    }
    let entries = Object::entries(value.unchecked_ref::<Object>()).into_iter().map(|entry| {
        let entry: Array = entry.unchecked_into();
        Ok((read(&entry.get(0), depth, items)?, read(&entry.get(1), depth, items)?))
    });
    entries.collect::<Result<_, _>>().map(Value::Map)
}

fn read_bigint(value: &JsValue) -> Result<Value, String> {
    match (i64::try_from(value.clone()), u64::try_from(value.clone())) {
        (Ok(number), _) if number.unsigned_abs() <= EXACT => {
            Err(format!("the BigInt {number}n would come back as a number: use Number()"))
        }
        (Ok(number), _) => Ok(number.into()),
        (_, Ok(number)) => Ok(number.into()),
        _ => Err("a BigInt must fit into 64 bits: store it as a string".to_owned()),
    }
}

/// Whether it is an object of no class, also from another frame.
fn is_plain_object(value: &JsValue) -> bool {
    value.is_object() && {
        let prototype = Object::get_prototype_of(value);
        prototype.is_null() || Object::get_prototype_of(&prototype).is_null()
    }
}

fn refusal(value: &JsValue) -> String {
    let name = match value.is_object() {
        true => ["constructor", "name"]
            .into_iter()
            .try_fold(value.clone(), |object, name| Reflect::get(&object, &name.into()))
            .unwrap_or_default(),
        false => value.js_typeof(),
    };
    let name = name.as_string().unwrap_or_else(|| "object".to_owned());
    let remedy = match &*name {
        "undefined" => "use null, or leave it out",
        "Map" => "use Object.fromEntries(map) or [...map]",
        "Set" => "use [...set]",
        "ArrayBuffer" => "use new Uint8Array(buffer)",
        _ => "convert it to plain objects, arrays or a Uint8Array",
    };
    format!("a value of the type {name} cannot be stored: {remedy}")
}

/// Whole numbers that a `number` cannot hold are a `BigInt`.
pub(crate) fn to_js(value: &Value) -> JsValue {
    match value {
        Value::Nil => JsValue::NULL,
        Value::Boolean(value) => (*value).into(),
        Value::Integer(number) => match (number.as_i64(), number.as_u64()) {
            (Some(number), _) if number.unsigned_abs() <= EXACT => (number as f64).into(),
            (Some(number), _) => BigInt::from(number).into(),
            (None, number) => BigInt::from(number.unwrap_or_default()).into(),
        },
        Value::F32(number) => (*number).into(),
        Value::F64(number) => (*number).into(),
        Value::String(text) => String::from_utf8_lossy(text.as_bytes()).as_ref().into(),
        Value::Binary(bytes) => Uint8Array::from(&bytes[..]).into(),
        Value::Ext(kind, bytes) => {
            match timestamp::decode(bytes).filter(|_| *kind == timestamp::TYPE) {
                Some(millis) => Date::new(&(millis as f64).into()).into(),
                None => {
                    let bytes = Uint8Array::from(&bytes[..]);
                    // Fails only for objects that refuse it, and this one is new.
                    let _ = Reflect::set(&bytes, &EXT_TYPE.into(), &(*kind).into());
                    bytes.into()
                }
            }
        }
        Value::Array(list) => list.iter().map(to_js).collect::<Array>().into(),
        Value::Map(entries) => map_to_js(entries),
    }
}

/// An object if each key has a name of its own, else a `Map`.
fn map_to_js(entries: &[(Value, Value)]) -> JsValue {
    let name = |key: &Value| match key {
        Value::Integer(_) | Value::Boolean(_) => Some(key.to_string()),
        _ => std::str::from_utf8(rs2p_wire::text_bytes(key)?).ok().map(ToOwned::to_owned),
    };
    let names: Option<Vec<_>> = entries.iter().map(|(key, _)| name(key)).collect();
    let Some(names) = names.filter(|names| BTreeSet::from_iter(names).len() == names.len()) else {
        let map = Map::new();
        for (key, value) in entries {
            map.set(&to_js(key), &to_js(value));
        }
        return map.into();
    };
    let pair = |(name, (_, value)): (String, &(_, _))| Array::of2(&name.into(), &to_js(value));
    let pairs: Array = names.into_iter().zip(entries).map(pair).collect();
    // Unlike an assignment, this makes `__proto__` an ordinary key.
    Object::from_entries(&pairs).map(JsValue::from).unwrap_or_default()
}

/// Up to here, a `number` holds every integer.
const EXACT: u64 = 1 << 53;

/// The property of a `Uint8Array` that makes it an extension of MessagePack.
const EXT_TYPE: &str = "extType";
