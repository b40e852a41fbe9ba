//! The commands that read many keys, within the budget of their answers.

use bytes::Bytes;
use rs2p_control::command::{Listing, Range};
use rs2p_control::export::with_exact;
use rs2p_control::key;
use rs2p_control::names::{GET_MANY, ITEMS_PAGE, LS_PAGE};
use rs2p_control::output::{Answer, Output, Span, Style};
use rs2p_control::replies::data::{ItemList, ItemMap, KeyList, ValueList};
use rs2p_control::replies::dictionary::{Length, NextPage};
use serde_json::Value as Json;

use crate::budget::{self, LISTINGS, READS, Share};
use crate::cost;
use crate::node::dictionary::{Dictionary, Done, Item, gap};
use crate::node::render::{pair, plain_line, remark};

/// Reads many keys. The reply counts as a failure if some may be missing.
pub(super) async fn listing(
    node: &dyn Dictionary,
    cut_off: Option<&'static str>,
    read: impl Future<Output = Answer>,
) -> Answer {
    let before = gap(node, cut_off)?;
    let turn = LISTINGS.take().await?;
    let output = read.await?;
    drop(turn);
    let gap = if before.is_some() { before } else { node.gap()? };
    let Some(gap) = gap else { return Ok(output) };
    Ok(output.incomplete(&format!("keys may be missing: {gap}")))
}

pub(super) async fn list(node: &dyn Dictionary, what: Listing, prefix: &[u8]) -> Answer {
    let share = Share::default();
    let output = match what {
        Listing::Ls => key_list("ls", &node.keys_with(prefix, &share).await?),
        Listing::Keys => key_list("keys", &node.keys_with(prefix, &share).await?),
        Listing::Len => {
            let count = node.count().await?;
            Output::reply("len").with(Length { len: count }).line([plain_line(count.to_string())])
        }
        Listing::Items => item_list("items", &items(node, prefix, &share).await?),
        Listing::Values => {
            let items = items(node, prefix, &share).await?;
            with_lines(Output::reply("values").with(ValueList(&items)), "values", |output| {
                listed(output, "values").map(|it| vec![plain_line(it.to_string())]).collect()
            })
        }
        Listing::Copy => {
            let output = Output::reply("copy").with(ItemMap(&items(node, prefix, &share).await?));
            output.described(|it| {
                Vec::from_iter(it.get("copy").map(|it| vec![plain_line(it.to_string())]))
            })
        }
    };
    Ok(output.holding(share))
}

/// The keys of a prefix with their values, in order. `share` grows to their cost.
async fn items(node: &dyn Dictionary, prefix: &[u8], share: &Share) -> Done<Vec<Item>> {
    if prefix.is_empty() {
        return node.items(share).await;
    }
    let mut range = Range { prefix: prefix.to_vec(), after: None, limit: 4_096 };
    let (mut all, mut total) = (Vec::new(), 0);
    loop {
        let (items, next) = node.item_page(&range).await?;
        total += items.iter().map(|(key, it)| cost::of_item(key, it)).sum::<usize>();
        share.cover(total).await?;
        all.extend(items);
        let Some(next) = next else { return Ok(all) };
        range.after = Some(next.into());
    }
}

/// The reply with those of some keys that exist, and whether all do.
pub(super) async fn get_many(node: &dyn Dictionary, keys: &[Vec<u8>]) -> Done<(Output, bool)> {
    let (share, mut items, mut total) = (Share::default(), Vec::new(), 0);
    for batch in keys.chunks(BATCH.min(READS.count())) {
        let _turns = READS.take_many(batch.len()).await?;
        for (key, value) in batch.iter().zip(node.get_many(batch).await?) {
            let Some(value) = value else { continue };
            total += cost::of_item(key, &value);
            items.push((Bytes::copy_from_slice(key), value));
        }
        share.cover(total).await?;
    }
    Ok((item_list(GET_MANY, &items).holding(share), items.len() == keys.len()))
}

pub(super) async fn item_page(node: &dyn Dictionary, range: Range) -> Answer {
    let (mut items, mut next) = node.item_page(&range).await?;
    let (count, cost) = fitting(items.iter().map(|(key, it)| cost::of_item(key, it)));
    if count < items.len() {
        items.truncate(count);
        next = items.last().map(|(key, _)| key.clone());
    }
    let share = Share::for_answer(cost).await?;
    Ok(item_list(ITEMS_PAGE, &items)
        .with(NextPage { next: next.map(|key| key::to_hex(&key)) })
        .holding(share))
}

/// How many items with these costs make a page, and their total. The first always does.
fn fitting(costs: impl Iterator<Item = usize>) -> (usize, usize) {
    let (mut count, mut total) = (0, 0);
    for cost in costs {
        if count > 0 && total + cost > budget::page() {
            break;
        }
        (count, total) = (count + 1, total + cost);
    }
    (count, total)
}

pub(super) async fn page(node: &dyn Dictionary, Range { prefix, after, limit }: Range) -> Answer {
    // One more shows whether another page follows.
    let mut keys = node.keys_from(&prefix, after.as_deref(), limit + 1).await?;
    let (count, cost) = fitting(keys.iter().take(limit).map(|key| cost::of_key(key)));
    let next = (keys.len() > count).then(|| key::to_hex(&keys[count - 1]));
    keys.truncate(count);
    let share = Share::for_answer(cost).await?;
    Ok(key_list(LS_PAGE, &keys).with(NextPage { next }).holding(share))
}

pub(super) fn item_list(command: &str, items: &[Item]) -> Output {
    let output = Output::reply(command).with(ItemList(items));
    let output = with_exact(output, items.iter().map(|it| &it.1));
    with_lines(output, "items", |output| {
        let line = |item: &Json| Some(pair(&key::from_json(item.get(0)?)?, item.get(1)?).into());
        listed(output, "items").filter_map(line).collect()
    })
}

fn key_list(command: &str, keys: &[Bytes]) -> Output {
    with_lines(Output::reply(command).with(KeyList(keys)), "keys", |output| {
        let keys = listed(output, "keys").filter_map(key::from_json);
        keys.map(|key| vec![(Style::Bold, key::to_word(&key))]).collect()
    })
}

/// Describes the list in a field, or says that it is empty. Programs do not pay for the lines.
fn with_lines(output: Output, field: &str, describe: fn(&Output) -> Vec<Vec<Span>>) -> Output {
    if listed(&output, field).next().is_none() {
        return output.line([remark("there are no keys".to_owned())]);
    }
    output.described(describe)
}

/// The elements of a field that is a list.
fn listed<'a>(output: &'a Output, field: &str) -> impl Iterator<Item = &'a Json> + use<'a> {
    output.get(field).and_then(Json::as_array).into_iter().flatten()
}

/// Keys of `get_many` whose values are read before their memory is counted.
const BATCH: usize = 32;
