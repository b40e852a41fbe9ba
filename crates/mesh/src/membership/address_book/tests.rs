//! Tests of the backoff and the limits of the address book.

use rand::SeedableRng as _;

use super::*;

fn address(number: u16) -> Endpoint {
    let [high, low] = number.to_be_bytes();
    Endpoint::Socket(([10, 0, high, low], 4_444).into())
}

fn id(number: u8) -> NodeId {
    NodeId::from_bytes([number; 48])
}

/// What a peer at this address names.
fn source(number: u16) -> Group {
    Group::of(&address(number))
}

fn choose(book: &AddressBook, now: Time, seed: u64) -> Result<Endpoint, Option<Time>> {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
    book.choose(now, &mut rng, false, |_, _| Some(0))
}

#[test]
fn a_failing_address_is_tried_less_and_less_often_and_then_forgotten() {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
    let mut book = AddressBook::new(10, Vec::new());
    let mut now = Time::from_secs(100);
    book.hear(&address(1), id(1), now, source(9));
    let mut waits = Vec::new();
    for _ in 0..8 {
        assert_eq!(choose(&book, now, 1), Ok(address(1)));
        book.failed(now, &address(1), false, &mut rng);
        let ready = choose(&book, now, 1).unwrap_err().unwrap();
        waits.push(ready.since(now).as_secs());
        now = ready;
    }
    assert!(waits.windows(2).all(|pair| pair[0] <= pair[1]), "{waits:?}");
    book.failed(now, &address(1), false, &mut rng);
    assert_eq!(choose(&book, now, 1), Err(None));
}

#[test]
fn a_seed_is_never_forgotten_and_an_isolated_node_does_not_wait_long() {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
    let mut book = AddressBook::new(1, vec![address(9)]);
    let now = Time::from_secs(100);
    for _ in 0..500 {
        book.failed(now, &address(9), true, &mut rng);
    }
    let ready = choose(&book, now, 1).unwrap_err().unwrap();
    assert!(ready <= now + Duration::from_secs(20));
    for number in 1..9 {
        book.hear(&address(number), id(1), now, source(number));
    }
    assert_eq!(book.len(), 2);
    assert!(book.get(&address(9)).is_some());
}

#[test]
fn hearsay_changes_nothing_that_is_known_of_an_address() {
    let now = Time::from_secs(100);
    let mut book = AddressBook::new(10, vec![address(9)]);
    assert!(book.hear(&address(1), id(1), now, source(3)));
    assert!(!book.hear(&address(1), id(2), now, source(4)));
    assert_eq!(book.get(&address(1)).unwrap().id, Some(id(1)));
    book.met(now, &address(1), id(3), PeerKind::Rs2p);
    book.claimed(now, &address(1), id(4), source(4));
    assert_eq!(book.get(&address(1)).unwrap().id, Some(id(3)));
    // Nobody can say who a seed is.
    book.hear(&address(9), id(4), now, source(4));
    book.claimed(now, &address(9), id(4), source(4));
    assert_eq!(book.get(&address(9)).unwrap().id, None);
    assert!(choose(&book, now, 1).is_ok());
}

#[test]
fn a_claim_postpones_a_dial_by_a_minute_and_only_once() {
    let mut book = AddressBook::new(10, Vec::new());
    let start = Time::from_secs(1_000);
    book.hear(&address(1), id(1), start, source(3));
    for step in 0..20 {
        book.claimed(start + Duration::from_secs(10 * step), &address(1), id(1), source(1));
    }
    let next = start + Duration::from_secs(60);
    assert_eq!(choose(&book, start, 1), Err(Some(next)));
    assert_eq!(choose(&book, next, 1), Ok(address(1)));
    // When the peer is lost, its address is tried at once.
    let mut book = AddressBook::new(10, Vec::new());
    book.claimed(start, &address(1), id(1), source(1));
    assert!(choose(&book, start, 1).is_err());
    book.was_peer(start, id(1));
    assert_eq!(choose(&book, start, 1), Ok(address(1)));
}

#[test]
fn a_source_that_names_many_addresses_has_no_more_dials_than_one_that_names_few() {
    let now = Time::from_secs(100);
    let mut book = AddressBook::new(256, Vec::new());
    for number in 100..1_000 {
        book.hear(&address(number), id(6), now, source(6));
    }
    assert_eq!(book.len(), AddressBook::MAX_PER_SOURCE);
    for honest in 1..=3 {
        book.hear(&address(honest), id(1), now, source(honest));
    }
    let is_honest = |seed: &u64| choose(&book, now, *seed).unwrap() < address(100);
    let honest = (0..1_000).filter(is_honest).count();
    assert!((700..800).contains(&honest), "{honest} of 1,000");
}

#[test]
fn of_one_group_few_addresses_are_taken_whoever_names_them() {
    let now = Time::from_secs(100);
    let mut book = AddressBook::new(256, Vec::new());
    for number in 0..100 {
        let address = Endpoint::Socket(([8, 8, number, 1], 4_444).into());
        book.hear(&address, id(6), now, source(number.into()));
    }
    assert_eq!(book.len(), AddressBook::MAX_PER_GROUP);
}

#[test]
fn a_full_book_drops_what_the_largest_source_has_named() {
    let now = Time::from_secs(100);
    let mut book = AddressBook::new(20, Vec::new());
    assert!((100..116).all(|it| book.hear(&address(it), id(6), now, source(6))));
    assert!((1..=10).all(|it| book.hear(&address(it), id(1), now, source(it))));
    assert_eq!(book.len(), 20);
    assert!((1..=10).all(|it| book.get(&address(it)).is_some()));
    book.met(now, &address(3), id(1), PeerKind::Rs2p);
    book.trim(5);
    assert_eq!(book.len(), 6, "and the one that was reached");
    assert!(book.get(&address(3)).is_some());
}
