//! Decides how the keys of one form get to the other engine of a change, and names what they lose.

use super::ledger::{Harm, Ledger, Lineage, Misfit, Order};
use super::readers::{Reader, Readers};
use super::reshape::Reshape;
use super::shape::{Shape, name, relabeled};
use crate::description::Description;
use crate::key_form::{KeyForm, KeyRecord, StoredValue};
use crate::key_types::{KeyFate, KeyFinding};
use crate::rename;
use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};

/// A switch from one engine to another.
#[derive(Copy, Clone)]
pub struct KeyChange<'a> {
    /// The description that the cluster keeps, which also has the modules that are absent.
    pub kept: &'a Description,
    /// That of the running engine.
    pub running: &'a Description,
    /// That of the other engine. It is [complete](Description::with_key_types).
    pub target: &'a Description,
    /// Whether the switch is a rollback.
    pub is_back: bool,
}

/// What an operator should know about the keys of one form.
#[derive(Clone, PartialEq, Debug)]
pub enum Concern {
    /// It concerns all of them.
    Keys(KeyFinding),
    /// The running engine converts them before the switch. That takes a while, and needs no
    /// permission.
    Conversion(KeyFinding),
    /// It concerns some of them, or a part of each.
    Loss(KeyLoss),
}

/// What keys of a type would lose.
#[derive(Clone, PartialEq, Debug)]
pub struct KeyLoss {
    /// The name of the type.
    pub name: String,
    /// The member that is lost; empty if whole keys are.
    pub path: String,
    /// What happens.
    pub harm: Harm,
    /// Names a value and its key, if one is known.
    pub example: Option<String>,
    /// Why, or how to avoid it. It continues a sentence.
    remark: String,
}

impl KeyLoss {
    /// The word for `--allow-loss`, without its prefix: `bloom.seed`, or `bloom`.
    pub fn word(&self) -> String {
        if self.path.is_empty() { self.name.clone() } else { format!("{}.{}", self.name, self.path) }
    }

    /// Describes it on one line.
    pub fn describe(&self) -> String {
        let (word, remark) = (self.word(), &self.remark);
        let example = self.example.as_ref().map(|example| format!(", such as {example}")).unwrap_or_default();
        match self.harm {
            Harm::Lacks => format!("values of {word} would be lost{example}{remark}"),
            Harm::Damages => format!("values of {word} would be damaged{example}{remark}"),
            Harm::Refuses => format!("keys of the type {word} would be deleted{example}{remark}"),
        }
    }

    /// Describes it as a reason for a refusal, with the way out.
    pub fn refusal(&self) -> String {
        format!("{}; to accept that: --allow-loss type:{}", self.describe(), self.word())
    }
}

/// How the keys of one form get to the other engine.
pub(super) enum Passing {
    /// They stay as they are, and nothing else needs to be done.
    Untouched(Option<KeyFinding>),
    /// The other engine reads them through their lineage, without these members.
    Narrowed(Vec<KeyLoss>),
    /// The running engine converts them first, and may lose this.
    Converted(Vec<KeyLoss>),
    /// The running engine deletes them first.
    Deleted(KeyFinding),
}

/// Like [`Shape::earlier`]. Clients can restore thousands of keys with hashes that no shape has, and a
/// search in vain takes long. So this remembers the hashes that some shapes can have had.
fn infer(shape: &Shape, hash: u32) -> Option<Shape> {
    const SHAPES_MAX: usize = 4;
    thread_local! {
        static SEARCHED: RefCell<VecDeque<(Shape, BTreeSet<u32>)>> = const { RefCell::new(VecDeque::new()) };
    }
    SEARCHED.with_borrow_mut(|searched| {
        if let Some((_, hashes)) = searched.iter().find(|(known, _)| known == shape) {
            return hashes.contains(&hash).then(|| shape.earlier(hash))?;
        }
        let found = shape.earlier(hash);
        if found.is_none() {
            searched.truncate(SHAPES_MAX - 1);
            searched.push_front((shape.clone(), shape.all_earlier().map(|(hash, _)| hash).collect()));
        }
        found
    })
}

impl KeyChange<'_> {
    pub(super) fn whose(&self) -> &'static str {
        if self.is_back { "the old engine" } else { "the new engine" }
    }

    /// What an operator should know about the keys of a form.
    pub fn concerns(&self, form: &KeyForm, ledger: &Ledger) -> Vec<Concern> {
        let (possible, converts) = match self.passing(form, ledger) {
            Passing::Untouched(finding) => return finding.into_iter().map(Concern::Keys).collect(),
            Passing::Deleted(finding) => return vec![Concern::Keys(finding)],
            Passing::Narrowed(possible) => (possible, false),
            Passing::Converted(possible) => (possible, true),
        };
        let found = |(path, Misfit { harm, example }): (&str, Misfit)| KeyLoss {
            example: Some(example).filter(|example| !example.is_empty()),
            ..self.loss(form, path, harm, String::new())
        };
        let found: Vec<KeyLoss> = ledger.misfits(&form.name).into_iter().map(found).collect();
        let losses = match self.is_back {
            // Since the switch, the engine has tried every value that it has written.
            true if !found.is_empty() => found,
            false if ledger.0.contains_key(&Order::key(&form.name)) => [found, possible].concat(),
            true | false => possible,
        };
        let mut concerns: Vec<Concern> = losses.into_iter().map(Concern::Loss).collect();
        if converts && (!self.is_back || concerns.is_empty()) {
            let reason = format!("would be converted for {} before the switch", self.whose());
            concerns.extend(self.finding(form, KeyFate::Rest, reason).map(Concern::Conversion));
        }
        concerns.extend(self.finding_after(form, converts).map(Concern::Keys));
        concerns
    }

    /// What the other engine does with the keys of a form once they have one that it reads.
    fn finding_after(&self, form: &KeyForm, is_converted: bool) -> Option<KeyFinding> {
        let target = self.target.readers(&form.name)?;
        let reader = match is_converted {
            true => self.running.readers(&form.name)?.writable_for(&target)?,
            false => target.of_encoding(form.encoding)?,
        };
        self.kept.judge_keys(&target.form(reader), self.target, self.is_back)
    }

    /// Shows what the record of a key has at the path of a loss, unless it has nothing to lose
    /// there.
    pub fn sample(&self, ledger: &Ledger, loss: &KeyLoss, form: &KeyForm) -> impl Fn(&[u8]) -> Option<String> + use<> {
        let (lineage, path, form) = (self.lineage(form, ledger), loss.path.clone(), form.clone());
        move |record| {
            let record = KeyRecord::decode(record).filter(|record| record.form == form)?;
            let (lineage, StoredValue::Short(value)) = (lineage.as_ref()?, record.value) else { return None };
            lineage.last().sample(&lineage.convert(value)?, &path)
        }
    }

    /// The lineage of a form up to the engine that has used it last.
    pub(super) fn lineage(&self, form: &KeyForm, ledger: &Ledger) -> Option<Lineage> {
        let described = || [self.kept, self.target].into_iter().find_map(|it| it.key_shape(form)).flatten();
        let inferred = || {
            let readers = [self.kept, self.target].into_iter().filter_map(|it| it.readers(&form.name));
            readers.into_iter().find_map(|it| infer(it.of_encoding(form.encoding)?.shape.as_ref()?, form.hash))
        };
        ledger.lineage(form).or_else(|| described().or_else(inferred).map(|shape| Lineage::new(form.hash, shape)))
    }

    pub(super) fn passing(&self, form: &KeyForm, ledger: &Ledger) -> Passing {
        let finding = self.kept.judge_keys(form, self.target, self.is_back);
        let (Some(unreadable @ KeyFinding { fate: KeyFate::Unreadable, .. }), Some(target)) =
            (&finding, self.target.readers(&form.name))
        else {
            return Passing::Untouched(finding);
        };
        let (lineage, reader) = (self.lineage(form, ledger), target.of_encoding(form.encoding));
        let mut conflict = None;
        if let (Some(lineage), Some(reader @ Reader { shape: Some(shape), .. }), true) =
            (&lineage, reader, target.has_ledger)
        {
            let last_step = Reshape::new(lineage.last(), shape);
            // A member that these keys never had is no loss.
            // But the default of such a member may be a variant that the other engine lacks.
            let may_lack_default = !last_step.lacking_variants.is_empty()
                && !Reshape::new(lineage.first(), lineage.last()).added.is_empty();
            let is_whole =
                Reshape::new(lineage.first(), shape).is_lossless() && last_step.conflict.is_none() && !may_lack_default;
            if is_whole || last_step.is_lossless() || lineage.0.iter().any(|(hash, _)| reader.hashes.contains(hash)) {
                return Passing::Untouched(self.finding_after(form, false));
            }
            if last_step.conflict.is_none() && last_step.lacking_variants.is_empty() {
                return Passing::Narrowed(self.possible_losses(form, [lineage.last(), shape]));
            }
            conflict = self.advise([lineage.last(), shape]).or(last_step.conflict);
        }
        let running = self.running.readers(&form.name).filter(|running| running.has_ledger);
        if let Some(running) = &running
            && let Some(written) = running.writable_for(&target)
        {
            return Passing::Converted(self.losses_of_conversion(form, lineage.as_ref(), running, written));
        }
        let (whose, name, encoding) = (self.whose(), &form.name, form.encoding);
        if running.is_some() && (self.is_back || encoding > target.current().encoding) {
            let reason = format!(
                "would be deleted, because {whose} cannot read them in encoding {encoding}, and there is no conversion \
                 back; to accept that: --allow-loss type:{name}"
            );
            return Passing::Deleted(unreadable.with(KeyFate::Unseen, reason));
        }
        let Some(conflict) = conflict else { return Passing::Untouched(finding) };
        let reason = format!(
            "would be unreadable in encoding {encoding}, for which {whose} has other fields: {conflict}; a new field \
             must be an Option or have #[added], and any other change needs a new encoding"
        );
        Passing::Untouched(Some(unreadable.with(KeyFate::Unreadable, reason)))
    }

    /// What the keys of a form may lose if the running engine writes them for the reader `written`.
    fn losses_of_conversion(
        &self,
        form: &KeyForm,
        lineage: Option<&Lineage>,
        running: &Readers,
        written: &Reader,
    ) -> Vec<KeyLoss> {
        let shape_of = |encoding| running.of_encoding(encoding).and_then(|reader| reader.shape.as_ref());
        let Some((own, shape)) = shape_of(written.encoding).zip(written.shape.as_ref()) else { return Vec::new() };
        let is_whole = |lineage: &Lineage| Reshape::new(lineage.first(), shape).is_lossless();
        if form.encoding == written.encoding && lineage.is_some_and(is_whole) {
            return Vec::new();
        }
        let mut losses = self.possible_losses(form, [own, shape]);
        // If the earlier encoding has other members, the module may keep in them what seems to be
        // missing.
        if let Some(later) = shape_of(form.encoding).filter(|_| form.encoding > written.encoding)
            && Reshape::new(later, own).added.is_empty()
        {
            losses.extend(self.possible_losses(form, [later, own]));
        }
        losses
    }

    /// What only the first of two shapes has a place for.
    fn possible_losses(&self, form: &KeyForm, shapes @ [from, to]: [&Shape; 2]) -> Vec<KeyLoss> {
        let Reshape { dropped, lacking_variants, .. } = Reshape::new(from, to);
        let advice = self.advise(shapes).map(|advice| format!("; {advice}")).unwrap_or_default();
        let mut losses: Vec<KeyLoss> =
            dropped.iter().map(|it| self.loss(form, it, Harm::Lacks, advice.clone())).collect();
        if !lacking_variants.is_empty() {
            let variants = lacking_variants.join(" or ");
            let remark = format!(" if they use the variant {variants}, which {} lacks{advice}", self.whose());
            losses.push(self.loss(form, "", Harm::Refuses, remark));
        }
        losses
    }

    fn loss(&self, form: &KeyForm, path: &str, harm: Harm, remark: String) -> KeyLoss {
        KeyLoss { name: form.name.clone(), path: path.to_owned(), harm, example: None, remark }
    }

    /// Says how to declare a rename, if two shapes seem to differ by one.
    fn advise(&self, shapes: [&Shape; 2]) -> Option<String> {
        let is_only_in_first = |[one, other]: [&Shape; 2], name: &str| {
            let Reshape { dropped, lacking_variants, .. } = Reshape::new(one, other);
            dropped.iter().chain(&lacking_variants).any(|path| path.rsplit('.').next() == Some(name))
        };
        let [from, to] = shapes.map(|shape| [(String::new(), relabeled(&shape.0, name))]);
        let [old, new] = rename::likely(&from, &to).filter(|_| !self.is_back)?;
        let is_replaced = is_only_in_first(shapes, &old) && is_only_in_first([shapes[1], shapes[0]], &new);
        is_replaced.then(|| format!("if {new} is the new name of {old}, write #[renamed_from(\"{old}\")] before it"))
    }

    /// A finding about the keys of a form that the other engine does not read as they are.
    fn finding(&self, form: &KeyForm, fate: KeyFate, reason: String) -> Option<KeyFinding> {
        self.kept.judge_keys(form, self.target, self.is_back).map(|finding| finding.with(fate, reason))
    }
}
