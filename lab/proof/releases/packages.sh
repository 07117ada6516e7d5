# Functions that build packages from the directory $root and publish them in repositories under $mirror.

# put PATH [MODE]: writes stdin to a file in the next package.
put() { mkdir -p "$root/$(dirname "$1")"; cat >"$root/$1"; chmod "${2:-644}" "$root/$1"; }

# build PLACE SUITE COMPONENT NAME VERSION [FIELD]…
build() {
    printf '%s\n' "Package: $4" "Version: $5" 'Architecture: all' 'Maintainer: lab' "${@:6}" 'Description: a stand-in' | put DEBIAN/control
    [ ! -d "$root/etc" ] || (cd "$root" && find etc -type f -printf '/%p\n') | put DEBIAN/conffiles
    pack "$1" "$2" "$3" "$4_$5.deb"
}

# pack PLACE SUITE COMPONENT FILE: builds and publishes the next package, whose control file must already exist.
pack() {
    mkdir -p "$mirror/$1/pool"
    dpkg-deb -Znone --build "$root" "$mirror/$1/pool/$4" >/dev/null
    rm -r "$root"
    offer "$@"
}

# offer PLACE SUITE COMPONENT [FILE]…: adds files from the pool to the repository index.
offer() {
    local place=$mirror/$1 part=$3/binary-amd64/Packages origin=Proxmox file
    local list=$place/dists/$2/$part
    mkdir -p "${list%/*}"
    for file in "${@:4}"; do
        dpkg-deb --field "$place/pool/$file"
        printf 'Filename: pool/%s\nSize: %s\nSHA256: %s\n\n' "$file" "$(stat -c %s "$place/pool/$file")" "$(sum "$place/pool/$file")"
    done >>"$list"
    case $1 in debian) origin=Debian ;; vendor) origin=Vendor ;; esac
    printf 'Origin: %s\nCodename: %s\nDate: %s\nComponents: %s\nArchitectures: amd64\nSHA256:\n %s %s %s\n' \
        "$origin" "$2" "$(date -Ru)" "$3" "$(sum "$list")" "$(stat -c %s "$list")" "$part" >"$place/dists/$2/Release"
}

sum() { sha256sum <"$1" | cut -d' ' -f1; }
