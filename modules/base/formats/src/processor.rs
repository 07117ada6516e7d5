//! The requirements that a virtual machine places on its node's CPU (PVE/QemuServer/CPUConfig.pm). A CPU is described
//! by its vendor followed by its flags, as the kernel names them.

const V2: &str = "popcnt sse4_1 sse4_2 ssse3";
const V3: &str = "aes avx avx2 bmi1 bmi2 f16c fma abm movbe";
const V4: &str = "avx512f avx512bw avx512cd avx512dq avx512vl";

/// The prefixes of each vendor's CPU model names.
const MODEL_PREFIXES: [(&str, &str); 2] = [
    ("AuthenticAMD", "EPYC Opteron phenom athlon"),
    (
        "GenuineIntel",
        "Broadwell Cascadelake ClearwaterForest Cooperlake GraniteRapids Haswell Icelake IvyBridge KnightsMill SandyBridge \
         SapphireRapids SierraForest Skylake",
    ),
];

/// Returns whether this CPU type passes the host CPU through to the virtual machine.
pub fn is_passed_through(model: &str) -> bool {
    ["host", "max"].contains(&model)
}

/// Describes the requirements of this CPU type that `processor` does not meet, if any. QEMU cannot start the virtual
/// machine unless they are met.
pub fn missing_for_cpu_type(model: &str, processor: &[String]) -> Option<String> {
    let levels: &[&str] = match model {
        "x86-64-v2" => &[V2],
        "x86-64-v2-AES" => &[V2, "aes"],
        "x86-64-v3" => &[V2, V3],
        "x86-64-v4" => &[V2, V3, V4],
        _ => &[],
    };
    let vendor =
        MODEL_PREFIXES.iter().find(|(_, names)| names.split(' ').any(|name| model.starts_with(name)));
    let flags = levels.iter().flat_map(|level| level.split(' '));
    describe_missing(model, vendor.map(|(vendor, _)| *vendor), flags, processor)
}

/// Describes what a virtual machine running on the CPU `source` would lose by moving to `processor`, if anything. QEMU
/// does not check this, and the virtual machine may crash.
pub fn missing_for_migration(model: &str, source: &[String], processor: &[String]) -> Option<String> {
    let (vendor, flags) = source.split_first()?;
    describe_missing(model, Some(vendor), flags.iter().map(String::as_str), processor)
}

fn describe_missing<'a>(
    model: &str,
    vendor: Option<&str>,
    flags: impl Iterator<Item = &'a str>,
    processor: &[String],
) -> Option<String> {
    let has_flag = |flag: &str| processor.iter().any(|available| available == flag);
    if let Some(vendor) = vendor.filter(|vendor| !has_flag(vendor)) {
        return Some(format!("a CPU made by {vendor} (cpu: {model})"));
    }
    let missing: Vec<&str> = flags.filter(|flag| !has_flag(flag)).collect();
    (!missing.is_empty()).then(|| format!("the CPU flags {} (cpu: {model})", missing.join(" ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_type_requires_its_flags_or_its_vendor() {
        let westmere: Vec<_> = format!("GenuineIntel aes {V2}").split(' ').map(str::to_owned).collect();
        for model in ["kvm64", "x86-64-v2-AES", "Westmere", "custom-mine", "host"] {
            assert_eq!(missing_for_cpu_type(model, &westmere), None, "{model}");
        }
        assert_eq!(
            missing_for_cpu_type("x86-64-v3", &westmere).unwrap(),
            "the CPU flags avx avx2 bmi1 bmi2 f16c fma abm movbe (cpu: x86-64-v3)"
        );
        assert_eq!(
            missing_for_cpu_type("EPYC-Rome", &westmere).unwrap(),
            "a CPU made by AuthenticAMD (cpu: EPYC-Rome)"
        );
    }
}
