# Packs the files that scripts/release/package_tree.sh has laid out. scripts/release/package.sh defines _tree and _version.

# The binary is already stripped, and every rpm since 4.8 reads this payload.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w1.xzdio

Name: civilhub
Version: %{_version}
Release: 1
Summary: Integration hub of a provincial department of civil affairs
License: Apache-2.0
Requires(pre): /usr/sbin/useradd
Recommends: ca-certificates
Suggests: unixODBC

%description
Reads records from civil affairs systems, validates them, matches persons,
and delivers to each partner what its agreement allows.

%install
cp -a %{_tree}/. %{buildroot}
mv %{buildroot}/usr/share/zsh/vendor-completions %{buildroot}/usr/share/zsh/site-functions

%pre
getent passwd civilhub >/dev/null ||
  useradd --system --user-group --home-dir /var/lib/civilhub --shell /sbin/nologin civilhub

%post
# The package does not own the data folder, so upgrades keep its permissions and removal keeps the data.
[ -d /var/lib/civilhub ] || install --directory --owner civilhub --group civilhub --mode 700 /var/lib/civilhub
[ -e /var/lib/civilhub/config ] || ln -sfn /etc/civilhub /var/lib/civilhub/config
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  [ "$1" = 1 ] || systemctl try-restart civilhub.service 'civilhub@*.service' ||
    echo "civilhub did not start again: journalctl -u civilhub" >&2
fi

%preun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
  systemctl stop civilhub.service 'civilhub@*.service'
  find /etc/systemd/system -path '*.wants/civilhub*.service' -type l -delete
fi

%postun
[ ! -d /run/systemd/system ] || systemctl daemon-reload

%files
%dir %attr(750, root, civilhub) /etc/civilhub
%config(noreplace) %attr(640, root, civilhub) /etc/civilhub/civilhub.toml
%config(noreplace) %attr(640, root, civilhub) /etc/civilhub/secrets.env
/etc/civilhub/partners
/usr/bin/civilhub
/usr/lib/systemd/system/*
/usr/share/bash-completion/completions/*
/usr/share/civilhub
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
%doc /usr/share/doc/civilhub
%doc /usr/share/man/man1/*
