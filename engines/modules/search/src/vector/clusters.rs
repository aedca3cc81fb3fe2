//! Divides points into groups of near ones, without any randomness.

use super::point::Point;

/// A smaller part of a division is taken for outliers.
const PART_MIN: usize = 16;
/// The rounds that find the direction in which the points spread most.
const DIRECTION_ROUNDS: usize = 2;
/// The most rounds of k-means.
const MEANS_ROUNDS: usize = 3;
/// A centroid ignores the points that are this many times as far as the median, in squares.
const OUTLIER_FACTOR: f64 = 16.0;
const TRIMMING_ROUNDS: usize = 3;

/// A point with the number of the document or the partition that it stands for.
pub(crate) type Member = (u64, Point);

fn mean<'m>(members: impl Iterator<Item = &'m Member> + Clone) -> Point {
    let weight = (members.clone().count() as f32).recip();
    Point::weighted(members.map(|(_, point)| (point, weight)))
}

/// Returns the mean of some members, without those that are very far from the others.
pub(crate) fn centroid(members: &[Member]) -> Point {
    let (mut centroid, mut counted) = (mean(members.iter()), members.len());
    for _ in 0..TRIMMING_ROUNDS {
        let squares: Vec<f64> = members.iter().map(|(_, point)| point.squared_distance(&centroid)).collect();
        let limit = OUTLIER_FACTOR * *squares.clone().select_nth_unstable_by(members.len() / 2, f64::total_cmp).1;
        let near = members.iter().zip(&squares).filter(|(_, square)| **square <= limit).map(|(member, _)| member);
        if std::mem::replace(&mut counted, near.clone().count()) == counted {
            break;
        }
        centroid = mean(near);
    }
    centroid
}

/// Returns two parts, and sometimes a third with a few outliers. None is empty.
pub(crate) fn divide(members: Vec<Member>) -> Vec<Vec<Member>> {
    let [large, small] = improved(halves(members));
    if small.len() >= PART_MIN {
        return vec![large, small];
    }
    let even = halves(large);
    let better = improved(even.clone());
    let [one, other] = if better[1].len() >= PART_MIN { better } else { even };
    [one, other, small].into_iter().filter(|part| !part.is_empty()).collect()
}

/// Cuts the members in the middle of the direction in which they spread most.
fn halves(mut members: Vec<Member>) -> [Vec<Member>; 2] {
    let center = mean(members.iter());
    let residuals: Vec<Point> = members.iter().map(|(_, point)| point.minus(&center)).collect();
    let project = |direction: &Point| residuals.iter().map(|residual| residual.dot(direction)).collect::<Vec<_>>();
    let mut positions = project(&residuals[0]);
    for _ in 0..DIRECTION_ROUNDS {
        // These weights keep the direction as short as a residual.
        let total = positions.iter().map(|position| position.abs()).sum::<f64>().max(f64::MIN_POSITIVE);
        let weights = positions.iter().map(|position| (position / total) as f32);
        positions = project(&Point::weighted(residuals.iter().zip(weights)));
    }
    let mut ordered: Vec<(f64, Member)> = positions.into_iter().zip(members).collect();
    ordered.sort_by(|(one, _), (other, _)| one.total_cmp(other));
    members = ordered.into_iter().map(|(_, member)| member).collect();
    let upper = members.split_off(members.len() / 2);
    [members, upper]
}

/// Moves members to the part with the nearer mean. Returns the larger part first.
fn improved(mut parts: [Vec<Member>; 2]) -> [Vec<Member>; 2] {
    for _ in 0..MEANS_ROUNDS {
        let means = parts.each_ref().map(|part| mean(part.iter()));
        let [from_first, from_second] = [0, 1].map(|own| {
            let is_misplaced =
                |(_, point): &mut Member| point.squared_distance(&means[1 - own]) < point.squared_distance(&means[own]);
            parts[own].extract_if(.., is_misplaced).collect::<Vec<_>>()
        });
        let is_settled = from_first.is_empty() && from_second.is_empty();
        parts[0].extend(from_second);
        parts[1].extend(from_first);
        if is_settled || parts.iter().any(Vec::is_empty) {
            break;
        }
    }
    parts.sort_by_key(|part| std::cmp::Reverse(part.len()));
    parts
}
