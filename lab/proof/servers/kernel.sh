# Patches a Debian kernel so that `uname` reports a Proxmox kernel release. The patched kernel boots only with nokaslr.

# number FILE OFFSET BYTES
number() { od --address-radix=n --format="u$3" --skip-bytes="$2" --read-bytes="$3" "$1" | tr -d ' '; }

# overwrite FILE OFFSET LENGTH: replaces the range with stdin, padded with zeros.
overwrite() {
    dd status=none conv=notrunc oflag=seek_bytes iflag=count_bytes bs=1M of="$1" seek="$2" count="$3" if=/dev/zero
    dd status=none conv=notrunc oflag=seek_bytes bs=1M of="$1" seek="$2"
}

# rename_kernel IMAGE RELEASE NEW-RELEASE NEW-IMAGE. The offsets come from the kernel's Documentation/arch/x86/boot.rst.
rename_kernel() {
    local start length plain=$4.elf end found
    start=$((($(number "$1" 497 1) + 1) * 512 + $(number "$1" 584 4)))
    # The last four bytes of the payload hold its size.
    length=$(($(number "$1" 588 4) - 4))
    dd status=none iflag=skip_bytes,count_bytes bs=1M if="$1" skip=$start count=$length | zstd --decompress >"$plain"
    # In struct new_utsname, the release is followed by zeros. In the string that modules are checked against, it is followed by a space.
    for found in $(LC_ALL=C grep --text --byte-offset --only-matching --perl-regexp "\\Q$2\\E\\x00{24}" "$plain" | tr -d '\0' | cut -d: -f1); do
        printf %s "$3" | overwrite "$plain" "$found" ${#2}
    done
    # Zero the relocations after the ELF file, so that the recompressed kernel fits into its original space.
    end=$(($(number "$plain" 40 8) + $(number "$plain" 58 2) * $(number "$plain" 60 2)))
    overwrite "$plain" $end $(($(stat -c %s "$plain") - end)) </dev/null
    zstd --ultra -22 <"$plain" >"$plain.packed"
    [ "$(stat -c %s "$plain.packed")" -le $length ] || { echo "the renamed kernel does not fit into $1" >&2; return 1; }
    cp "$1" "$4.part"
    overwrite "$4.part" $start $length <"$plain.packed"
    rm "$plain" "$plain.packed"
    mv "$4.part" "$4"
}
