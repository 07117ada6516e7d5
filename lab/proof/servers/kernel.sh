# Patches a Debian kernel so that `uname` reports a Proxmox kernel release. The patched kernel boots only with nokaslr.

# read_uint FILE OFFSET BYTES: prints the unsigned integer that is stored at OFFSET.
read_uint() { od --address-radix=n --format="u$3" --skip-bytes="$2" --read-bytes="$3" "$1" | tr -d ' '; }

# overwrite FILE OFFSET LENGTH: replaces the range with stdin, padded with zeros.
overwrite() {
    dd status=none conv=notrunc oflag=seek_bytes iflag=count_bytes bs=1M of="$1" seek="$2" count="$3" if=/dev/zero
    dd status=none conv=notrunc oflag=seek_bytes bs=1M of="$1" seek="$2"
}

# rename_kernel IMAGE RELEASE NEW-RELEASE NEW-IMAGE. The offsets come from the kernel's Documentation/arch/x86/boot.rst.
rename_kernel() {
    local start length elf_file=$4.elf end offset
    start=$((($(read_uint "$1" 497 1) + 1) * 512 + $(read_uint "$1" 584 4)))
    # The last four bytes of the payload hold its size.
    length=$(($(read_uint "$1" 588 4) - 4))
    dd status=none iflag=skip_bytes,count_bytes bs=1M if="$1" skip=$start count=$length | zstd --decompress >"$elf_file"
    # In struct new_utsname, the release is followed by zeros. In the string that modules are checked against, it is followed by a space.
    for offset in $(LC_ALL=C grep --text --byte-offset --only-matching --perl-regexp "\\Q$2\\E\\x00{24}" "$elf_file" | tr -d '\0' | cut -d: -f1); do
        printf %s "$3" | overwrite "$elf_file" "$offset" ${#2}
    done
    # Zero the relocations after the ELF file, so that the recompressed kernel fits into its original space.
    end=$(($(read_uint "$elf_file" 40 8) + $(read_uint "$elf_file" 58 2) * $(read_uint "$elf_file" 60 2)))
    overwrite "$elf_file" $end $(($(stat -c %s "$elf_file") - end)) </dev/null
    zstd --ultra -22 <"$elf_file" >"$elf_file.packed"
    [ "$(stat -c %s "$elf_file.packed")" -le $length ] || { echo "the renamed kernel does not fit into $1" >&2; return 1; }
    cp "$1" "$4.part"
    overwrite "$4.part" $start $length <"$elf_file.packed"
    rm "$elf_file" "$elf_file.packed"
    mv "$4.part" "$4"
}
