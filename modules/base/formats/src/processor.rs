//! What a virtual machine asks of its node's processor (PVE/QemuServer/CPUConfig.pm). A processor is its maker, and then the kernel's
//! words for its instructions. Pure.

const V2: &str = "popcnt sse4_1 sse4_2 ssse3";
const V3: &str = "aes avx avx2 bmi1 bmi2 f16c fma abm movbe";
const V4: &str = "avx512f avx512bw avx512cd avx512dq avx512vl";

/// How the names of each maker's models begin.
const MODELS: [(&str, &str); 2] = [
    ("AuthenticAMD", "EPYC Opteron phenom athlon"),
    (
        "GenuineIntel",
        "Broadwell Cascadelake ClearwaterForest Cooperlake GraniteRapids Haswell Icelake IvyBridge KnightsMill SandyBridge \
         SapphireRapids SierraForest Skylake",
    ),
];

/// Whether a machine of this type sees the processor as it is.
pub fn is_passed_through(model: &str) -> bool {
    ["host", "max"].contains(&model)
}

/// What keeps QEMU from starting a machine of this type on a processor.
pub fn lacks_for_type(model: &str, processor: &[String]) -> Option<String> {
    let levels: &[&str] = match model {
        "x86-64-v2" => &[V2],
        "x86-64-v2-AES" => &[V2, "aes"],
        "x86-64-v3" => &[V2, V3],
        "x86-64-v4" => &[V2, V3, V4],
        _ => &[],
    };
    let maker = MODELS.iter().find(|(_, names)| names.split(' ').any(|name| model.starts_with(name)));
    let words = levels.iter().flat_map(|level| level.split(' '));
    lacking(model, maker.map(|(maker, _)| *maker), words, processor)
}

/// What a machine that has seen one processor misses on another. QEMU does not check that, and the machine may crash.
pub fn lacks_of(model: &str, seen: &[String], processor: &[String]) -> Option<String> {
    let (maker, words) = seen.split_first()?;
    lacking(model, Some(maker), words.iter().map(String::as_str), processor)
}

fn lacking<'w>(
    model: &str,
    maker: Option<&str>,
    words: impl Iterator<Item = &'w str>,
    processor: &[String],
) -> Option<String> {
    let has = |word: &str| processor.iter().any(|own| own == word);
    if let Some(maker) = maker.filter(|maker| !has(maker)) {
        return Some(format!("a processor of {maker} (cpu: {model})"));
    }
    let missing: Vec<&str> = words.filter(|word| !has(word)).collect();
    (!missing.is_empty()).then(|| format!("the processor's {} (cpu: {model})", missing.join(" ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_asks_for_its_instructions_or_its_maker() {
        let westmere = Vec::from_iter(format!("GenuineIntel aes {V2}").split(' ').map(str::to_owned));
        for model in ["kvm64", "x86-64-v2-AES", "Westmere", "custom-mine", "host"] {
            assert_eq!(lacks_for_type(model, &westmere), None, "{model}");
        }
        assert_eq!(
            lacks_for_type("x86-64-v3", &westmere).unwrap(),
            "the processor's avx avx2 bmi1 bmi2 f16c fma abm movbe (cpu: x86-64-v3)"
        );
        assert_eq!(
            lacks_for_type("EPYC-Rome", &westmere).unwrap(),
            "a processor of AuthenticAMD (cpu: EPYC-Rome)"
        );
    }
}
