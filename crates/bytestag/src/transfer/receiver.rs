//! Reassembles a value from pieces that arrive in any order.

use crate::codec::frame::{PIECE, Piece};

#[derive(Debug)]
pub(crate) struct Receiver {
    data: Vec<u8>,
    arrived: Vec<bool>,
    missing: usize,
}

impl Receiver {
    /// For a value of so many bytes, which the caller has found to be few enough.
    pub(crate) fn new(size: u32) -> Self {
        let size = size as usize;
        let pieces = size.div_ceil(PIECE).max(1);
        Self { data: vec![0; size], arrived: vec![false; pieces], missing: pieces }
    }

    /// Adds a piece, and returns how many bytes of it were new.
    pub(crate) fn add(&mut self, piece: &Piece) -> usize {
        let from = usize::from(piece.number) * PIECE;
        let place = self.data.get_mut(from..).unwrap_or_default();
        let length = place.len().min(PIECE);
        let fits = piece.size as usize == from + place.len() && piece.data.len() == length;
        match self.arrived.get_mut(usize::from(piece.number)) {
            Some(arrived @ false) if fits => *arrived = true,
            _ => return 0,
        }
        place[..length].copy_from_slice(&piece.data);
        self.missing -= 1;
        length
    }

    pub(crate) const fn is_whole(&self) -> bool {
        self.missing == 0
    }

    pub(crate) const fn size(&self) -> usize {
        self.data.len()
    }

    /// Bytes that have arrived, also after gaps.
    pub(crate) fn received(&self) -> usize {
        let pieces = self.data.chunks(PIECE).zip(&self.arrived);
        pieces.filter(|(_, arrived)| **arrived).map(|(piece, _)| piece.len()).sum()
    }

    /// What has arrived without a gap.
    pub(crate) fn into_data(mut self) -> Vec<u8> {
        let pieces = self.arrived.iter().take_while(|arrived| **arrived).count();
        self.data.truncate(pieces * PIECE);
        self.data
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use rs2p_kad::Key;

    use super::*;

    fn piece(number: u16, size: u32, length: usize) -> Piece {
        let transfer = Key::new([0; 20]);
        let data = Bytes::from(vec![1; length]);
        Piece { transfer, sequence: 0, number, size, wants_ack: false, data }
    }

    #[test]
    fn a_piece_of_another_length_is_not_taken() {
        let mut receiver = Receiver::new(2_000);
        for wrong in [(0, 2_000, 1_199), (1, 2_000, 801), (2, 2_000, 0), (0, 2_001, 1_200)] {
            let (number, size, length) = wrong;
            assert_eq!(receiver.add(&piece(number, size, length)), 0, "{wrong:?}");
        }
        assert_eq!(receiver.add(&piece(1, 2_000, 800)), 800);
        assert_eq!(receiver.add(&piece(1, 2_000, 800)), 0);
        assert!(!receiver.is_whole());
        assert_eq!((receiver.received(), receiver.size()), (800, 2_000));
        assert_eq!(receiver.add(&piece(0, 2_000, 1_200)), 1_200);
        assert!(receiver.is_whole());
        assert_eq!(receiver.into_data(), [1; 2_000]);
    }

    #[test]
    fn what_has_arrived_before_a_gap_is_kept() {
        let mut receiver = Receiver::new(5_000);
        for number in [0, 1, 3] {
            receiver.add(&piece(number, 5_000, 1_200));
        }
        assert_eq!(receiver.into_data().len(), 2_400);
    }

    #[test]
    fn nothing_at_all_is_one_piece() {
        let mut receiver = Receiver::new(0);
        receiver.add(&piece(0, 0, 0));
        assert!(receiver.is_whole());
    }
}
