//! Draws vectors whose distribution can change.

use outboard_sdk::Random;

pub(super) struct Source {
    random: Random,
    /// All vectors lie around it.
    origin: Vec<f64>,
    topics: Vec<Vec<f64>>,
    /// The size of what is random in a vector, where a topic has 1.
    noise: f64,
    has_unit_vectors: bool,
}

impl Source {
    pub(super) fn new(seed: u64, dimensions: usize, has_unit_vectors: bool) -> Source {
        let origin = vec![0.0; dimensions];
        let mut source = Source { random: Random::new(seed), origin, topics: Vec::new(), noise: 0.0, has_unit_vectors };
        source.drift();
        source
    }

    fn scatter(&mut self, size: f64) -> Vec<f64> {
        self.origin.iter().map(|_| size * (self.random.below(2_001) as f64 / 1_000.0 - 1.0)).collect()
    }

    /// The next vectors have nothing in common with the earlier ones.
    pub(super) fn drift(&mut self) {
        let distance = [0.0, 3.0, 50.0][self.random.below(3) as usize];
        self.origin = self.scatter(distance);
        self.topics = (0..[1, 5, 40][self.random.below(3) as usize]).map(|_| self.scatter(1.0)).collect();
        self.noise = [0.0, 0.01, 0.5, 0.5, 2.0][self.random.below(5) as usize];
    }

    pub(super) fn vector(&mut self) -> Vec<f64> {
        let (own, topic) = (self.scatter(self.noise), self.random.below(self.topics.len() as u64) as usize);
        let numbers = self.origin.iter().zip(&self.topics[topic]).zip(own).map(|((one, other), own)| one + other + own);
        let numbers: Vec<f64> = numbers.collect();
        let norm = numbers.iter().map(|number| number * number).sum::<f64>().sqrt();
        let scale = match self.random.below(150) {
            0 => 0.0,
            1 => 1e16,
            2 => 1e-25,
            3 => 1_000.0,
            _ if self.has_unit_vectors => (0.99 + self.random.below(3) as f64 / 100.0) / norm,
            _ => 1.0,
        };
        numbers.into_iter().map(|number| f64::from((scale * number) as f32)).collect()
    }
}
