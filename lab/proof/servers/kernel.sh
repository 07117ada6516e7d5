# A kernel of Debian's under the name of one of Proxmox's, which `uname` then says. It boots only with nokaslr.

# number FILE OFFSET BYTES
number() { od --address-radix=n --format="u$3" --skip-bytes="$2" --read-bytes="$3" "$1" | tr -d ' '; }

# overwrite FILE OFFSET LENGTH: with standard input, and zeros after it.
overwrite() {
    dd status=none conv=notrunc oflag=seek_bytes iflag=count_bytes bs=1M of="$1" seek="$2" count="$3" if=/dev/zero
    dd status=none conv=notrunc oflag=seek_bytes bs=1M of="$1" seek="$2"
}

# rename_kernel IMAGE RELEASE NEW-RELEASE NEW-IMAGE. The offsets are those of the kernel's Documentation/arch/x86/boot.rst.
rename_kernel() {
    local start length plain=$4.elf end found
    start=$((($(number "$1" 497 1) + 1) * 512 + $(number "$1" 584 4)))
    # Its size follows it.
    length=$(($(number "$1" 588 4) - 4))
    dd status=none iflag=skip_bytes,count_bytes bs=1M if="$1" skip=$start count=$length | zstd --decompress >"$plain"
    # In struct new_utsname zeros follow the name; in what modules are compared with, a blank does.
    for found in $(LC_ALL=C grep --text --byte-offset --only-matching --perl-regexp "\\Q$2\\E\\x00{24}" "$plain" | tr -d '\0' | cut -d: -f1); do
        printf %s "$3" | overwrite "$plain" "$found" ${#2}
    done
    # Without the relocations behind the ELF file, it fits into its former place.
    end=$(($(number "$plain" 40 8) + $(number "$plain" 58 2) * $(number "$plain" 60 2)))
    overwrite "$plain" $end $(($(stat -c %s "$plain") - end)) </dev/null
    zstd --ultra -22 <"$plain" >"$plain.packed"
    [ "$(stat -c %s "$plain.packed")" -le $length ] || { echo "the renamed kernel does not fit into $1" >&2; return 1; }
    cp "$1" "$4.part"
    overwrite "$4.part" $start $length <"$plain.packed"
    rm "$plain" "$plain.packed"
    mv "$4.part" "$4"
}
