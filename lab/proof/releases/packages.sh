# Functions that build packages from the directory $root and publish them in repositories under $mirror.

# put PATH [MODE]: writes stdin to a file in the package that is being assembled.
put() { mkdir -p "$root/$(dirname "$1")"; cat >"$root/$1"; chmod "${2:-644}" "$root/$1"; }

# build REPOSITORY SUITE COMPONENT NAME VERSION [FIELD]…: writes the control file, then builds and publishes the
# package.
build() {
    printf '%s\n' "Package: $4" "Version: $5" 'Architecture: all' 'Maintainer: lab' "${@:6}" 'Description: a stand-in' | put DEBIAN/control
    [ ! -d "$root/etc" ] || (cd "$root" && find etc -type f -printf '/%p\n') | put DEBIAN/conffiles
    pack "$1" "$2" "$3" "$4_$5.deb"
}

# pack REPOSITORY SUITE COMPONENT FILE: builds and publishes the package in $root, whose control file must already
# exist.
pack() {
    mkdir -p "$mirror/$1/pool"
    dpkg-deb -Znone --build "$root" "$mirror/$1/pool/$4" >/dev/null
    rm -r "$root"
    add_to_index "$@"
}

# add_to_index REPOSITORY SUITE COMPONENT [FILE]…: adds files from the pool to the repository index.
add_to_index() {
    local repo_dir=$mirror/$1 index_path=$3/binary-amd64/Packages origin=Proxmox file
    local index_file=$repo_dir/dists/$2/$index_path
    mkdir -p "${index_file%/*}"
    for file in "${@:4}"; do
        dpkg-deb --field "$repo_dir/pool/$file"
        printf 'Filename: pool/%s\nSize: %s\nSHA256: %s\n\n' "$file" "$(stat -c %s "$repo_dir/pool/$file")" "$(sha256 "$repo_dir/pool/$file")"
    done >>"$index_file"
    case $1 in debian) origin=Debian ;; vendor) origin=Vendor ;; esac
    printf 'Origin: %s\nCodename: %s\nDate: %s\nComponents: %s\nArchitectures: amd64\nSHA256:\n %s %s %s\n' \
        "$origin" "$2" "$(date -Ru)" "$3" "$(sha256 "$index_file")" "$(stat -c %s "$index_file")" "$index_path" >"$repo_dir/dists/$2/Release"
}

sha256() { sha256sum <"$1" | cut -d' ' -f1; }
